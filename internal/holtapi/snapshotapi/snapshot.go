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

// Answer is the result of a restore.
type Answer struct {
	// Before and After are the cluster's revisions before and after the restore. Snapshot is the revision of the file.
	Before   uint64 `json:"before"`
	Snapshot uint64 `json:"snapshot"`
	After    uint64 `json:"after"`
	// Objects counts the restored objects. Kept counts the objects that were left alone because they make up this cluster's
	// identity.
	Objects int `json:"objects"`
	Kept    int `json:"kept"`
}
