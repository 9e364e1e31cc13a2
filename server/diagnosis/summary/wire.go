package summary

import (
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// Update is one message of the live stream. With Reset it has everything, and otherwise the changes. A nil item is removed.
type Update struct {
	Time    time.Time `json:"time"`
	Reset   bool      `json:"reset,omitempty"`
	Viewer  *Viewer   `json:"viewer,omitempty"`
	Cluster *Cluster  `json:"cluster,omitempty"`
	// Report lists no problems. It follows the first Update once the other servers have answered.
	Report   *holtapi.Overview   `json:"report,omitempty"`
	Problems map[string]*Problem `json:"problems,omitempty"`
	Apps     map[string]*App     `json:"apps,omitempty"`     // by apps.ID
	Pods     map[string]*Pod     `json:"pods,omitempty"`     // by NAMESPACE/NAME
	Machines map[string]*Machine `json:"machines,omitempty"` // by name
	Sites    map[string]*Site    `json:"sites,omitempty"`    // by NAMESPACE/HOST
	Volumes  map[string]*Volume  `json:"volumes,omitempty"`  // by NAMESPACE/CLAIM
	// UnusedData is only sent to users who may list Nodes. Its keys are NODE/KIND/VOLUME.
	UnusedData map[string]*UnusedData `json:"unusedData,omitempty"`
}

// Viewer describes the user of a stream.
type Viewer struct {
	User string `json:"user"`
	// Namespaces are all namespaces in which the user may list pods or workloads.
	Namespaces []string `json:"namespaces"`
	// Forbidden names the keys of an Update that the user may list nowhere in the stream's scope.
	Forbidden       []string `json:"forbidden,omitempty"`
	PodsOmitted     int      `json:"podsOmitted,omitempty"`
	ProblemsOmitted int      `json:"problemsOmitted,omitempty"`
}

// Cluster describes the server of a stream.
type Cluster struct {
	Server    string `json:"server"`
	HasLeader bool   `json:"hasLeader"`
	Version   string `json:"version"`
	History   bool   `json:"history"`
}

// Problem is one thing that needs attention.
type Problem struct {
	Severity  holtapi.Severity `json:"severity"`
	Object    string           `json:"object"` // kind/name
	Namespace string           `json:"namespace,omitempty"`
	App       string           `json:"app,omitempty"`
	Chain     []string         `json:"chain,omitempty"`
	Cause     string           `json:"cause"`
	Next      string           `json:"next,omitempty"`
	Command   string           `json:"command,omitempty"`
	Level     holtapi.Level    `json:"level"`
	// Symptom is set for an app, as in "1/2 ready".
	Symptom  string                 `json:"symptom,omitempty"`
	Advisory bool                   `json:"advisory,omitempty"`
	Changes  []holtapi.RecentChange `json:"changes,omitempty"`
	// Log has no lines. The diagnosis of the object has them.
	Log *holtapi.LogExcerpt `json:"log,omitempty"`
}

// App is a top-level workload. Restarts, CPU and Memory are sums over its pods.
type App struct {
	// Health judges only the app's pods. Level also covers its problem, and is what the console shows.
	Health   apps.Health   `json:"health"`
	Level    holtapi.Level `json:"level"`
	Ready    int32         `json:"ready"`
	Desired  int32         `json:"desired"`
	Images   []string      `json:"images"`
	Hosts    []string      `json:"hosts,omitempty"`
	Restarts int           `json:"restarts,omitempty"`
	// Schedule and Suspended are set only for a CronJob.
	Schedule  string `json:"schedule,omitempty"`
	Suspended bool   `json:"suspended,omitempty"`
	// Changed is the last change of the spec, or else the creation.
	Changed time.Time `json:"changed"`
	CPU     Amount    `json:"cpu,omitzero"`
	Memory  Amount    `json:"memory,omitzero"`
}

// Amount is in cores or bytes. Limit is what a machine can allocate, or a disk's capacity. An app has a limit if all its containers do.
type Amount struct {
	Used      float64 `json:"used,omitempty"`
	Requested float64 `json:"requested,omitempty"`
	Limit     float64 `json:"limit,omitempty"`
}

// Pod is one cell of a machine or an app.
type Pod struct {
	App   string     `json:"app"`
	Node  string     `json:"node,omitempty"`
	State apps.State `json:"state"`
	// Reason is kubectl's STATUS, unless the pod is ready.
	Reason   string `json:"reason,omitempty"`
	Restarts int    `json:"restarts,omitempty"`
}

// MachineState sums up a machine.
type MachineState string

// A machine is NotReady if its agent says so, or if its server is lost while its agent lives.
const (
	Ready    MachineState = "ready"
	Lost     MachineState = "lost"
	NotReady MachineState = "notReady"
)

// Level returns the state's level.
func (s MachineState) Level() holtapi.Level {
	switch s {
	case Lost:
		return holtapi.LevelDown
	case NotReady:
		return holtapi.LevelDegraded
	}
	return holtapi.LevelHealthy
}

// Role is a server's part in Raft.
type Role string

// The roles.
const (
	Leader   Role = "leader"
	Voter    Role = "voter"
	Nonvoter Role = "nonvoter"
)

// Machine is a node, a server, or both under one name.
type Machine struct {
	State MachineState `json:"state"`
	// Level is the State in the words that the console shows.
	Level holtapi.Level `json:"level"`
	Since time.Time     `json:"since,omitzero"`
	// Stranded counts the replicas on a lost node that no other node can run, because of their volumes or their node selectors.
	Stranded int `json:"stranded,omitempty"`
	// EvictAt is when the next toleration of any other pod ends on a lost node. The leader may wait longer after an election.
	EvictAt  time.Time `json:"evictAt,omitzero"`
	Node     bool      `json:"node,omitempty"`
	Server   Role      `json:"server,omitempty"`
	Cordoned bool      `json:"cordoned,omitempty"`
	Address  string    `json:"address,omitempty"`
	Version  string    `json:"version,omitempty"`
	CPU      Amount    `json:"cpu,omitzero"`
	Memory   Amount    `json:"memory,omitzero"`
	Disk     Amount    `json:"disk,omitzero"`
	Pods     int       `json:"pods,omitempty"`
}

// Site has one namespace's routes for a host.
type Site struct {
	URL                string    `json:"url,omitempty"`
	CertificateExpires time.Time `json:"certificateExpires,omitzero"`
	// Problem says why visitors do not get through.
	Problem string  `json:"problem,omitempty"`
	Routes  []Route `json:"routes"`
}

// Route leads from a path to one Service.
type Route struct {
	Object  string `json:"object"` // kind/name
	Path    string `json:"path"`   // as in the metrics of sites; empty for a default backend and a TLSRoute
	Label   string `json:"label"`  // the path as people write it
	Service string `json:"service,omitempty"`
	App     string `json:"app,omitempty"`
	// Endpoints counts the ready endpoints.
	Endpoints int `json:"endpoints"`
	// Asleep is set if the next request wakes the Service's app.
	Asleep bool `json:"asleep,omitempty"`
}

// Volume is a claim.
type Volume struct {
	Phase  string `json:"phase"`
	Class  string `json:"class,omitempty"`
	Node   string `json:"node,omitempty"`
	App    string `json:"app,omitempty"`
	Size   Amount `json:"size"`
	Health string `json:"health,omitempty"`
	// Backup is zero if the cluster does not back up its volumes, unless the claim is being restored.
	Backup holtapi.ClaimBackup `json:"backup,omitzero"`
}

// UnusedData is a directory or a disk image on a node that no volume uses.
type UnusedData struct {
	Volume string `json:"volume"`
	Node   string `json:"node"`
	Bytes  int64  `json:"bytes,omitempty"`
	// Health is Unclaimed or Trashed.
	Health  string `json:"health"`
	Cause   string `json:"cause"`
	Next    string `json:"next"`
	Command string `json:"command"`
}
