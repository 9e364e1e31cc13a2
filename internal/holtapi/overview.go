package holtapi

import (
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// PathOverview is the route of the report.
const PathOverview = "/holt/v1/overview"

// PathNamespaceOverview is the route of a report about the namespace in the parameter of that name. It covers the objects that the
// caller may list.
const PathNamespaceOverview = "/holt/v1/namespace-overview"

// Overview is the state of a cluster as one server sees it.
type Overview struct {
	// Namespace is set if the report covers only that namespace, and so no servers, nodes or backups of the cluster.
	Namespace string `json:"namespace,omitempty"`
	// Forbidden names the resources of that namespace that the report leaves out, because the caller may not list them.
	Forbidden []string `json:"forbidden,omitempty"`

	Server string    `json:"server"`
	Time   time.Time `json:"time"`
	// Leader is empty if the server knows no leader. The objects may be out of date then.
	Leader string `json:"leader"`
	// Errors and Warnings count all problems, also the unlisted ones.
	Errors   int       `json:"errors"`
	Warnings int       `json:"warnings"`
	Problems []Problem `json:"problems"`

	Servers       []ServerStatus `json:"servers"`
	Nodes         HealthCount    `json:"nodes"`
	Pods          HealthCount    `json:"pods"`
	Workloads     HealthCount    `json:"workloads"`
	LoadBalancers HealthCount    `json:"loadBalancers"`
	Sites         HealthCount    `json:"sites"`
	Certificates  HealthCount    `json:"certificates"`
	Volumes       VolumeSummary  `json:"volumes,omitzero"`
	Trash         TrashSummary   `json:"trash,omitzero"`
	// Asleep counts the workloads that have stopped their pods until the next client comes.
	Asleep int `json:"asleep,omitempty"`
	// Finished counts the Compose services whose pods have all exited with 0.
	Finished int `json:"finished,omitempty"`
	// Extensions counts webhooks, and APIServices of other servers.
	Extensions HealthCount `json:"extensions"`
	// Requested is the percentage of the ready nodes' cpu, memory and pods that pods request.
	Requested map[string]int `json:"requested"`
	// NextExpiry is the earliest expiry of a valid certificate.
	NextExpiry    time.Time      `json:"nextExpiry,omitzero"`
	LastBackup    time.Time      `json:"lastBackup,omitzero"`
	VolumeBackups BackupSummary  `json:"volumeBackups,omitzero"`
	Restores      RestoreSummary `json:"restores,omitzero"`
	// NodeVersions counts the nodes by their version.
	NodeVersions map[string]int `json:"nodeVersions"`
}

// HealthCount says how many objects are healthy.
type HealthCount struct {
	Healthy int `json:"healthy"`
	Total   int `json:"total"`
}

// Add counts one object.
func (c *HealthCount) Add(healthy bool) {
	c.Total++
	if healthy {
		c.Healthy++
	}
}

// Problem is one thing that needs attention.
type Problem struct {
	Severity  Severity `json:"severity"`
	Object    string   `json:"object"` // kind/name
	Namespace string   `json:"namespace,omitempty"`
	Reason    string   `json:"reason"`
	// Command helps to understand or fix the problem.
	Command string `json:"command"`

	// ID stays the same for as long as the problem lasts, even if its reason changes. It is unique within a report.
	ID    string `json:"id,omitempty"`
	Level Level  `json:"level,omitempty"`
	// Next is the next step. It is empty if the reason includes it.
	Next string `json:"next,omitempty"`
	// Since is when the problem began, if Holt knows that.
	Since time.Time `json:"since,omitzero"`
	// CausedBy is the ID of another problem that explains this one, such as a lost node. That problem may itself have one.
	CausedBy string `json:"causedBy,omitempty"`
	// Advisory is set if the operator may well intend the situation, such as a cordoned node. It causes no alert.
	Advisory bool           `json:"advisory,omitempty"`
	Changes  []RecentChange `json:"changes,omitempty"`
	Log      *LogExcerpt    `json:"log,omitempty"`
	// Output is what a program has printed. See holtapi.Finding.
	Output string `json:"-"`
	// Observed is set for a symptom that a server knows only from its memory, and so forgets when it restarts.
	Observed bool `json:"-"`
	// FailingSite is that of the main finding.
	FailingSite string `json:"-"`
}

// QuoteOutputs moves the output of each problem into its reason, for a user who may read the objects that it comes from.
func (r *Overview) QuoteOutputs() {
	for i := range r.Problems {
		p := &r.Problems[i]
		p.Reason = WithOutput(p.Reason, p.Output)
		p.Output = ""
	}
}

// NeedsAttention reports whether the problem is neither advisory nor part of a normal start.
func (p Problem) NeedsAttention() bool { return !p.Advisory && p.Level != LevelProgressing }

// TrashSummary sums up the deleted volumes whose data the nodes still keep.
type TrashSummary struct {
	Volumes int `json:"volumes"`
	// Bytes counts every copy of a disk image, and the capacity of each local volume.
	Bytes int64 `json:"bytes"`
}

// VolumeSummary sums up the sized and replicated volumes.
type VolumeSummary struct {
	Health map[copies.Health]int `json:"health"`
	Bytes  int64                 `json:"bytes"`
	// UsedBytes counts only the volumes that pods have mounted.
	UsedBytes uint64 `json:"usedBytes"`
}

// Add counts one volume. It ignores nil.
func (v *VolumeSummary) Add(image *DiskImage) {
	if image == nil {
		return
	}
	if v.Health == nil {
		v.Health = map[copies.Health]int{}
	}
	v.Health[image.Health]++
	v.Bytes += image.Bytes
	if image.UsedBytes != nil {
		v.UsedBytes += *image.UsedBytes
	}
}

// TakeLog gives the problem the log of a finding about the same pod, along with the possible cause that the log suggests.
func (p *Problem) TakeLog(f Finding) {
	p.Log = f.Log
	if f.Log.Suspect != "" {
		p.Reason = WithPossibleCause(p.Reason, f.Log.Suspect)
		p.Next = f.Next
	}
}
