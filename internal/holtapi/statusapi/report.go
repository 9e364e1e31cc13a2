package statusapi

import (
	"time"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
)

// Path is the route of the report.
const Path = "/holt/v1/overview"

// NamespacePath is the route of a report about the namespace in the parameter of that name. It covers the objects that the
// caller may list.
const NamespacePath = "/holt/v1/namespace-overview"

// Report is the state of a cluster as one server sees it.
type Report struct {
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

	Servers       []Server `json:"servers"`
	Nodes         Count    `json:"nodes"`
	Pods          Count    `json:"pods"`
	Workloads     Count    `json:"workloads"`
	LoadBalancers Count    `json:"loadBalancers"`
	Sites         Count    `json:"sites"`
	Certificates  Count    `json:"certificates"`
	Volumes       Volumes  `json:"volumes,omitzero"`
	Trash         Trash    `json:"trash,omitzero"`
	// Asleep counts the workloads that have stopped their pods until the next client comes.
	Asleep int `json:"asleep,omitempty"`
	// Extensions counts webhooks, and APIServices of other servers.
	Extensions Count `json:"extensions"`
	// Requested is the percentage of the ready nodes' cpu, memory and pods that pods request.
	Requested map[string]int `json:"requested"`
	// NextExpiry is the earliest expiry of a valid certificate.
	NextExpiry time.Time `json:"nextExpiry,omitzero"`
	LastBackup time.Time `json:"lastBackup,omitzero"`
	// Servers of v0.3.0 send neither VolumeBackups nor Restores.
	VolumeBackups VolumeBackups `json:"volumeBackups,omitzero"`
	Restores      Restores      `json:"restores,omitzero"`
	// NodeVersions counts the nodes by their version.
	NodeVersions map[string]int `json:"nodeVersions"`
}

// Count says how many objects are healthy.
type Count struct {
	Healthy int `json:"healthy"`
	Total   int `json:"total"`
}

// Add counts one object.
func (c *Count) Add(healthy bool) {
	c.Total++
	if healthy {
		c.Healthy++
	}
}

// Problem is one thing that needs attention.
type Problem struct {
	Severity  whyapi.Severity `json:"severity"`
	Object    string          `json:"object"` // kind/name
	Namespace string          `json:"namespace,omitempty"`
	Reason    string          `json:"reason"`
	// Command helps to understand or fix the problem.
	Command string `json:"command"`

	// Servers of v0.3.0 send none of the following fields.

	// ID stays the same for as long as the problem lasts, even if its reason changes. It is unique within a report.
	ID    string       `json:"id,omitempty"`
	Level whyapi.Level `json:"level,omitempty"`
	// Next is the next step. It is empty if the reason includes it.
	Next string `json:"next,omitempty"`
	// Since is when the problem began, if Holt knows that.
	Since time.Time `json:"since,omitzero"`
	// CausedBy is the ID of another problem that explains this one, such as a lost node. That problem may itself have one.
	CausedBy string `json:"causedBy,omitempty"`
	// Advisory is set if the operator may well intend the situation, such as a cordoned node. It causes no alert.
	Advisory bool                  `json:"advisory,omitempty"`
	Changes  []whyapi.RecentChange `json:"changes,omitempty"`
	Log      *whyapi.Log           `json:"log,omitempty"`
	// Observed is set for a symptom that a server knows only from its memory, and so forgets when it restarts.
	Observed bool `json:"-"`
	// FailingSite is that of the main finding.
	FailingSite string `json:"-"`
}

// NeedsAttention reports whether the problem is neither advisory nor part of a normal start.
func (p Problem) NeedsAttention() bool { return !p.Advisory && p.Level != whyapi.Progressing }

// Trash sums up the deleted volumes whose data the nodes still keep.
type Trash struct {
	Volumes int `json:"volumes"`
	// Bytes counts every copy of a disk image, and the capacity of each local volume.
	Bytes int64 `json:"bytes"`
}

// Volumes sums up the sized and replicated volumes.
type Volumes struct {
	Health map[copies.Health]int `json:"health"`
	Bytes  int64                 `json:"bytes"`
	// UsedBytes counts only the volumes that pods have mounted.
	UsedBytes uint64 `json:"usedBytes"`
}

// Add counts one volume. It ignores nil.
func (v *Volumes) Add(image *whyapi.DiskImage) {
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
func (p *Problem) TakeLog(f whyapi.Finding) {
	p.Log = f.Log
	if f.Log.Suspect != "" {
		p.Reason = whyapi.WithPossibleCause(p.Reason, f.Log.Suspect)
		p.Next = f.Next
	}
}
