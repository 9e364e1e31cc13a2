package holtapi

import (
	"fmt"
	"net/url"
	"strconv"
)

// The paths of backups and restores.
const (
	// PathSnapshotSave answers GET with a file. The query plain=true leaves it unsealed.
	PathSnapshotSave = "/holt/v1/snapshot"
	// PathSnapshotRestore takes a file by POST, and answers with a RestoreAnswer. It answers GET with 200, because the command of v0.4.0
	// asks in that way whether it may upload a large backup.
	PathSnapshotRestore = "/holt/v1/snapshot/restore"
	// PathSnapshotPreview takes a file by POST, changes nothing, and answers with a RestorePlan.
	PathSnapshotPreview = "/holt/v1/snapshot/preview"
	// PathSnapshots answers GET with the backups on this server's disk, a list of backup.Entry.
	PathSnapshots = "/holt/v1/snapshots"
	// PathStoredSnapshot answers GET with the file that the query selects by server and name. Without a name, it answers like that
	// server's PathSnapshots.
	PathStoredSnapshot = "/holt/v1/snapshots/stored"
)

// RestoreOptions are the query of a restore.
type RestoreOptions struct {
	// NoBackup skips the backup of the present state.
	NoBackup bool
	// Since, unless zero, is the resource version of the namespace kube-system when the client began. Every restore raises
	// that version, so the leader can reject an attempt that would overwrite a restore which the client knows nothing about.
	Since uint64
	// RoleBindings also restores the role bindings, and the subjects of bindings, that have been deleted since the backup.
	RoleBindings bool
}

// Query returns the options as the query of a URL.
func (o RestoreOptions) Query() string {
	return fmt.Sprintf("noBackup=%t&since=%d&roleBindings=%t", o.NoBackup, o.Since, o.RoleBindings)
}

// ParseRestoreOptions is the inverse of Query. An option that is absent has its zero value, except for RoleBindings. The
// command of v0.4.0 does not send that one, and would neither list the bindings that are left out nor be able to ask for them.
func ParseRestoreOptions(query url.Values) (RestoreOptions, error) {
	options := RestoreOptions{NoBackup: query.Get("noBackup") == "true", RoleBindings: query.Get("roleBindings") != "false"}
	if !query.Has("since") {
		return options, nil
	}
	since, err := strconv.ParseUint(query.Get("since"), 10, 64)
	if err != nil {
		return RestoreOptions{}, fmt.Errorf("the parameter since must be a resource version, not %q", query.Get("since"))
	}
	options.Since = since
	return options, nil
}

// RestoreAnswer is the result of a restore.
type RestoreAnswer struct {
	// Before and After are the cluster's revisions before and after the restore. Snapshot is the revision of the file.
	Before   uint64 `json:"before"`
	Snapshot uint64 `json:"snapshot"`
	After    uint64 `json:"after"`
	// Objects counts the restored objects. Kept counts the objects that were left alone because they make up this cluster's
	// identity.
	Objects int `json:"objects"`
	Kept    int `json:"kept"`
	// Volumes says what the restore has done to volumes.
	Volumes *RestorePlan `json:"volumes,omitempty"`
	// Backup has the state from before the restore. It is nil if none was saved.
	Backup *StoredSnapshot `json:"backup,omitempty"`
	RestoreNotes
}

// StoredSnapshot is a backup on a server's disk.
type StoredSnapshot struct {
	Server string `json:"server"`
	Name   string `json:"name"`
	Path   string `json:"path"`
}
