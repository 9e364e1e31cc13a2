package snapshotapi

import (
	"fmt"
	"net/url"
	"strconv"
)

// The paths of backups and restores.
const (
	// PathSave answers GET with a file. The query plain=true leaves it unsealed.
	PathSave = "/holt/v1/snapshot"
	// PathRestore takes a file by POST, and answers with an Answer. It answers GET with 200 if the cluster takes a
	// large backup now, and otherwise with 413 and the reason. Release v0.2.0 answers GET with 405.
	PathRestore = "/holt/v1/snapshot/restore"
	// PathPreview takes a file by POST, changes nothing, and answers with a Plan. Release v0.3.0 answers with 405.
	PathPreview = "/holt/v1/snapshot/preview"
	// PathList answers GET with the backups on this server's disk, a list of backup.Entry.
	PathList = "/holt/v1/snapshots"
	// PathStored answers GET with the file that the query selects by server and name. Without a name, it answers like that
	// server's PathList. Release v0.3.0 answers with 404.
	PathStored = "/holt/v1/snapshots/stored"
)

// Options are the query of a restore. Release v0.3.0 ignores them.
type Options struct {
	// NoBackup skips the backup of the present state.
	NoBackup bool
	// Since, unless zero, is the resource version of the namespace kube-system when the client began. Every restore raises
	// that version, so the leader can reject an attempt that would overwrite a restore which the client knows nothing about.
	Since uint64
}

// Query returns the options as the query of a URL.
func (o Options) Query() string { return fmt.Sprintf("noBackup=%t&since=%d", o.NoBackup, o.Since) }

// ParseOptions is the inverse of Query. An option that is absent has its zero value.
func ParseOptions(query url.Values) (Options, error) {
	options := Options{NoBackup: query.Get("noBackup") == "true"}
	if !query.Has("since") {
		return options, nil
	}
	since, err := strconv.ParseUint(query.Get("since"), 10, 64)
	if err != nil {
		return Options{}, fmt.Errorf("the parameter since must be a resource version, not %q", query.Get("since"))
	}
	options.Since = since
	return options, nil
}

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
	// Volumes is nil if the leader runs v0.3.0 or older, which restores the records of volumes unchanged.
	Volumes *Plan `json:"volumes,omitempty"`
	// Backup has the state from before the restore. It is nil if none was saved.
	Backup *StoredFile `json:"backup,omitempty"`
}

// StoredFile is a backup on a server's disk.
type StoredFile struct {
	Server string `json:"server"`
	Name   string `json:"name"`
	Path   string `json:"path"`
}
