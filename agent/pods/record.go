package pods

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/resources"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/record"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// stage is the state of a pod's worker, named as in the kubelet. It only moves forward. The values are on the disk.
type stage string

const (
	syncing     stage = "live"     // containers are started and restarted
	terminating stage = "stopping" // containers are stopped
	terminated  stage = "released" // only logs and the record are left
)

// podRecord is what a worker must find again after a restart of the agent.
type podRecord struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	// Origin labels the logs of a pod that is deleted while no agent runs. Records of v0.2.0 and earlier lack it.
	Origin podlogs.Origin `json:"origin,omitzero"`
	// NamespaceUID is set when the pod first needs a pushed image.
	NamespaceUID types.UID `json:"namespaceUID,omitempty"`
	// HostNetwork means that the pod has no network link of its own.
	HostNetwork bool  `json:"hostNetwork,omitempty"`
	Stage       stage `json:"stage"`
	// StopUntil is when the remaining containers are killed. It is set when termination begins, and can only move earlier.
	StopUntil time.Time `json:"stopUntil,omitzero"`
	// Deleted means that the pod was deleted. Only a static pod can come back after that.
	Deleted bool `json:"deleted,omitempty"`
	// Grace caps the pod's own grace period, unless it is nil.
	Grace *time.Duration `json:"grace,omitempty"`
	// Admitted means that the node has accepted the pod, and does not check it again.
	Admitted bool `json:"admitted,omitempty"`
	// Sandbox means that a shim was started, or is about to be, and has not been cleaned up.
	Sandbox bool `json:"sandbox,omitempty"`
	// Allocated are the resources that the node has given the pod; nil before its first sync.
	Allocated resources.Allocation `json:"granted,omitempty"`
	// Resources are the settings of the pod's cgroup.
	Resources *specs.LinuxResources `json:"resources,omitempty"`
	// ExactMemory means that the memory limit of the pod's cgroup has no headroom, because only containers are in that cgroup.
	ExactMemory bool `json:"exactMemory,omitempty"`
	// Users is the first host ID of the pod's user namespace, or 0 if it has none.
	Users uint32 `json:"users,omitempty"`
	// Volumes means that the volumes have been set up at least once for this sandbox.
	Volumes bool         `json:"volumes,omitempty"`
	Facts   status.Facts `json:"facts"`
}

// wasAdmitted reports whether this agent or an earlier one has admitted the pod.
func (r *podRecord) wasAdmitted() bool { return r.Admitted || r.Sandbox }

const recordName = "record.json"

func newRecord(pod *corev1.Pod, hostIPs []string) *podRecord {
	rec := &podRecord{
		Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, HostNetwork: pod.Spec.HostNetwork, Stage: syncing, Origin: podlogs.Of(pod).Origin,
		Facts: status.Facts{StartTime: time.Now().UTC(), Containers: map[string]*status.Container{}},
	}
	rec.Facts.SetHostIPs(hostIPs)
	return rec
}

// readRecord reads a pod's record. It returns nil without an error if the record does not exist.
func readRecord(dir string) (*podRecord, error) {
	out := &podRecord{}
	err := record.Read(filepath.Join(dir, recordName), out)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if out.Facts.Containers == nil {
		out.Facts.Containers = map[string]*status.Container{}
	}
	return out, nil
}

// isUnreadable reports whether an error of readRecord leaves the record's content unknown. Unlike a missing or damaged
// record, such a record may be intact.
func isUnreadable(err error) bool { return err != nil && !errors.Is(err, record.ErrDamaged) }

func (r *podRecord) write(dir string, put func(path string, value any) error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return put(filepath.Join(dir, recordName), r)
}

// podDir is the directory of a pod below a root.
func podDir(root string, uid types.UID) string { return filepath.Join(root, "pods", string(uid)) }
