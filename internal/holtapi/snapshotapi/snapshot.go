package snapshotapi

// The paths of backups and restores.
const (
	// PathSave answers GET with a file. The query plain=true leaves it unsealed.
	PathSave = "/holt/v1/snapshot"
	// PathRestore takes a file by POST, and answers with an Answer. It answers GET with 200 if the cluster takes a
	// large backup now, and otherwise with 413 and the reason. Release v0.2.0 answers GET with 405.
	PathRestore = "/holt/v1/snapshot/restore"
	// PathList answers GET with the scheduled files of this server, a list of backup.Entry.
	PathList = "/holt/v1/snapshots"
)

// Answer is what a restore has done.
type Answer struct {
	// Before is the cluster's revision before, Snapshot that of the file, and After the cluster's now.
	Before   uint64 `json:"before"`
	Snapshot uint64 `json:"snapshot"`
	After    uint64 `json:"after"`
	// Objects counts what was restored, Kept what stayed because it makes the cluster this one.
	Objects int `json:"objects"`
	Kept    int `json:"kept"`
}
