package copies

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Resource serves the records. They are cluster-wide, and have no subresource.
var Resource = schema.GroupVersionResource{Group: "volumes.holt.dev", Version: "v1", Resource: "volumecopies"}

const (
	// Store is the resource's name in the state machine.
	Store = "volumecopies.volumes.holt.dev"
	// Driver is the provisioner of the classes, and the CSI driver of their volumes. Holt serves it without a socket.
	Driver = "volumes.holt.dev"
	// SizedClass and ReplicatedClass are the built-in storage classes.
	SizedClass      = "sized"
	ReplicatedClass = "replicated"
	// Finalizer keeps a record until its copies are removed.
	Finalizer = "volumes.holt.dev/copies"
	// NodeField selects the records that have a copy on a node.
	NodeField = "spec.copies.node"
)

// VolumeCopies is the record of one volume or volume snapshot.
type VolumeCopies struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`
	Spec              Spec `json:"spec"`
}

// Spec is written by the leader and by the agents of the copies, always under the precondition of a revision.
type Spec struct {
	// Request is the size of the image that the claim needs, in bytes. It is a multiple of 1 MiB, and never shrinks.
	Request int64 `json:"request"`
	// Capacity is the size of the image that the file system fills. It is zero until the volume is formatted or copied.
	Capacity int64 `json:"capacity,omitempty"`
	// FSType is ext4 or xfs. It is empty for volumeMode Block.
	FSType string `json:"fsType,omitempty"`
	// Source names the record whose content the volume begins with. That record has a copy on the first copy's node.
	Source string `json:"source,omitempty"`
	// MayPause lets the agent stop the writes to Source for as long as copying takes.
	MayPause bool `json:"mayPause,omitempty"`
	// Snapshot marks a volume snapshot, which no pod mounts and nothing changes.
	Snapshot bool `json:"snapshot,omitempty"`
	// Copies has at most one copy for each node.
	Copies []Copy `json:"copies,omitempty"`
	// LastMove is the ID of the last move's target. It outlives a cancelled move, so that no ID is used twice.
	LastMove int64 `json:"lastMove,omitempty"`
	// Mirror is nil unless the volume is replicated.
	Mirror *Mirror `json:"mirror,omitempty"`
}

// State says how a copy relates to the acknowledged writes.
type State string

const (
	// Current copies have every acknowledged write.
	Current State = "Current"
	// Stale copies may lack writes. A new copy of a replicated volume begins Stale.
	Stale State = "Stale"
	// Joining copies are being filled from the Current copy.
	Joining State = "Joining"
	// Retired copies were replaced. Their agents remove them when all other copies are Current.
	Retired State = "Retired"
)

// Copy is one image on one node.
type Copy struct {
	Node string `json:"node"`
	// ID counts from 1. A new copy gets a higher ID than every earlier copy of the volume.
	ID    int64 `json:"id"`
	State State `json:"state"`
	// Size is the number of bytes that the image has reserved. It is zero until the image is created.
	Size int64 `json:"size,omitempty"`
	// Problem says why the agent cannot do its part, and the next step. It is for people.
	Problem string `json:"problem,omitempty"`
	// Failed says that the image is missing, or that its disk has failed. No pod is placed on such a copy.
	Failed bool `json:"failed,omitempty"`
	// Waiting says that a Current copy cannot be opened until it has connected to its peer, as after a reboot of both nodes.
	Waiting bool `json:"waiting,omitempty"`
	// Address is the IP address at which a replicated volume's copy listens.
	Address string `json:"address,omitempty"`
	// MoveTo asks the leader to replace a replicated volume's copy by a copy on that node.
	MoveTo string `json:"moveTo,omitempty"`
}

// IsNew reports whether the copy is to be filled from another one, and its node has not created an image for it yet. Any
// image that the node has under the volume's name is other data.
func (c Copy) IsNew() bool { return c.State != Current && c.Size == 0 }

// Mirror is the state of a replicated volume, which has exactly two copies that are not Retired.
type Mirror struct {
	// Primary is the only node that may open the volume.
	Primary string `json:"primary"`
	// InUse is set by the primary's agent before it opens the volume, and cleared after it has closed the volume.
	InUse bool `json:"inUse,omitempty"`
	// Counter is incremented by each update that the kernel waits for, so that repeating an update still changes the
	// revision.
	Counter int64 `json:"counter,omitempty"`
	// Port is the TCP port on both nodes, and the minor number of the DRBD device. It is unique in the cluster.
	Port int32 `json:"port"`
	// Secret authenticates the two copies to each other. It changes whenever a copy is replaced.
	Secret string `json:"secret"`
	// Restored says that the record comes from a backup, and may be wrong. It is cleared once the copies have reconnected.
	Restored bool `json:"restored,omitempty"`
	// LossAccepted lets the primary open its copy once, whatever the kernel knows about it.
	LossAccepted bool `json:"lossAccepted,omitempty"`
}

// On returns the copy on a node, or nil.
func (s *Spec) On(node string) *Copy {
	return s.find(func(c Copy) bool { return c.Node == node })
}

// PeerOf returns the copy that is on another node and is not Retired, or nil.
func (s *Spec) PeerOf(node string) *Copy {
	return s.find(func(c Copy) bool { return c.Node != node && c.State != Retired })
}

// Serves reports whether a pod on the node can use the volume.
func (s *Spec) Serves(node string) bool {
	c := s.On(node)
	return c != nil && c.State == Current && !c.Failed
}

// OpeningNode returns the node that can open the volume, or "" if no copy is Current.
func (s *Spec) OpeningNode() string {
	if s.Mirror != nil {
		return s.Mirror.Primary
	}
	if c := s.find(func(c Copy) bool { return c.State == Current }); c != nil {
		return c.Node
	}
	return ""
}

func (s *Spec) find(match func(Copy) bool) *Copy {
	if i := slices.IndexFunc(s.Copies, match); i >= 0 {
		return &s.Copies[i]
	}
	return nil
}

// DeepCopy returns a record that shares nothing with v.
func (v *VolumeCopies) DeepCopy() *VolumeCopies {
	return &VolumeCopies{TypeMeta: v.TypeMeta, ObjectMeta: *v.ObjectMeta.DeepCopy(), Spec: v.Spec.Clone()}
}

// DeepCopyObject implements runtime.Object.
func (v *VolumeCopies) DeepCopyObject() runtime.Object { return v.DeepCopy() }

// Clone returns a Spec that shares nothing with s.
func (s Spec) Clone() Spec {
	s.Copies = slices.Clone(s.Copies)
	if s.Mirror != nil {
		s.Mirror = new(*s.Mirror)
	}
	return s
}
