package holtapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// ServerStatus is one member of the Raft group.
type ServerStatus struct {
	Name  string `json:"name"`
	Voter bool   `json:"voter"`
	Alive bool   `json:"alive"`
	// Lag counts the entries that the most advanced server has, and this server has not applied.
	Lag uint64 `json:"lag"`
	// Version is empty if the server does not report it.
	Version string `json:"version,omitempty"`
	// LastBackup and BackupError describe the server's scheduled backups.
	LastBackup  time.Time `json:"lastBackup,omitzero"`
	BackupError string    `json:"backupError,omitempty"`
	// BackupSeconds is their interval. It is zero without a schedule, and if the server does not report it.
	BackupSeconds int64 `json:"backupSeconds,omitempty"`
	// S3Folder, LastS3Backup and S3Error describe their copies in an S3 store.
	S3Folder     string    `json:"s3Folder,omitempty"`
	LastS3Backup time.Time `json:"lastS3Backup,omitzero"`
	S3Error      string    `json:"s3Error,omitempty"`
	// Elections is zero if the server does not report it.
	Elections Elections `json:"elections,omitzero"`
	// Problems are what the server reports about itself. A Overview lists them as server/NAME, with all other problems.
	Problems []OwnProblem `json:"-"`
	// Usage is for the console's machines. It is zero if the server does not report it.
	Usage MachineUsage `json:"-"`
}

// MachineUsage is the size of a server's machine, and how much of it is in use. The disk is that of the data directory.
type MachineUsage struct {
	Cores           float64 `json:"cores"`
	UsedCores       float64 `json:"usedCores"`
	MemoryBytes     int64   `json:"memoryBytes"`
	UsedMemoryBytes int64   `json:"usedMemoryBytes"`
	DiskBytes       int64   `json:"diskBytes"`
	UsedDiskBytes   int64   `json:"usedDiskBytes"`
}

// OwnProblem is a problem that a server has found on itself. The fields are those of Problem.
type OwnProblem struct {
	Severity Severity `json:"severity"`
	Reason   string   `json:"reason"`
	Command  string   `json:"command"`
	// Advisory is as in Problem.
	Advisory bool `json:"advisory,omitempty"`
}

// Elections describes how steady the leadership is, as one server sees it.
type Elections struct {
	// Count is the number of new leaders within the last WindowSeconds.
	Count         int   `json:"count"`
	WindowSeconds int64 `json:"windowSeconds"`
	// HeartbeatMillis is the present heartbeat timeout, and ConfiguredMillis the value of --heartbeat-timeout.
	HeartbeatMillis  int64 `json:"heartbeatMillis"`
	ConfiguredMillis int64 `json:"configuredMillis"`
}

// ServerVersions counts the servers by their version.
func ServerVersions(servers []ServerStatus) map[string]int {
	versions := map[string]int{}
	for _, s := range servers {
		if s.Version != "" {
			versions[s.Version]++
		}
	}
	return versions
}

// Tally lists names with their counts.
func Tally(counts map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s (%d)", name, counts[name]))
	}
	return strings.Join(parts, ", ")
}
