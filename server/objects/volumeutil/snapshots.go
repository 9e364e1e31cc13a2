package volumeutil

import (
	"cmp"
	"encoding/json"
	"fmt"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/kinds"
)

// The resources of volume snapshots, as the store names them.
const (
	Snapshots        = kinds.CustomObjects + "volumesnapshots." + snapshotv1.GroupName
	SnapshotContents = kinds.CustomObjects + "volumesnapshotcontents." + snapshotv1.GroupName
	SnapshotClasses  = kinds.CustomObjects + "volumesnapshotclasses." + snapshotv1.GroupName
)

// The names of a volume snapshot's content and record are its UID with these prefixes, unless it was pre-provisioned.
const (
	contentPrefix  = "snapcontent-"
	snapshotPrefix = "snapshot-"
)

// SnapshotBytes returns the space that nodes reserve for the volume snapshots that a namespace has taken.
func SnapshotBytes(v fsm.View, namespace string) (bytes int64) {
	for o := range v.List(Snapshots, namespace) {
		if record := Record(v, snapshotPrefix+string(o.Value.GetUID())); record != nil {
			bytes += record.Spec.Request
		}
	}
	return bytes
}

// Decode returns a custom object as a T that the caller owns. It returns nil if the object is missing or does not fit T.
func Decode[T any](v fsm.View, key fsm.Key) *T {
	stored := get[*kinds.CustomObject](v, key)
	if stored == nil {
		return nil
	}
	typed := new(T)
	if data, err := stored.MarshalJSON(); err != nil || json.Unmarshal(data, typed) != nil {
		return nil
	}
	return typed
}

// ContentKey returns the key of a volume snapshot's content. Kubernetes' snapshot controller chooses the same name.
func ContentKey(s *snapshotv1.VolumeSnapshot) fsm.Key {
	return fsm.Key{Resource: SnapshotContents, Name: ptr.Deref(s.Spec.Source.VolumeSnapshotContentName, contentPrefix+string(s.UID))}
}

// ContentIsOf reports whether the content is bound to the volume snapshot. Only that gives a namespace access to the data.
func ContentIsOf(c *snapshotv1.VolumeSnapshotContent, s *snapshotv1.VolumeSnapshot) bool {
	ref := c.Spec.VolumeSnapshotRef
	return ref.UID == s.UID && ref.Namespace == s.Namespace && ref.Name == s.Name
}

// ContentRecordKey returns the key of the record that has a content's data.
func ContentRecordKey(c *snapshotv1.VolumeSnapshotContent) fsm.Key {
	return fsm.Key{Resource: copies.Store, Name: cmp.Or(ptr.Deref(c.Spec.Source.SnapshotHandle, ""), snapshotPrefix+string(c.Spec.VolumeSnapshotRef.UID))}
}

// SnapshotRecord returns the record of a VolumeSnapshot that is ready to use. The error is shown to users.
func SnapshotRecord(v fsm.View, namespace, name string) (*copies.VolumeCopies, error) {
	s := Decode[snapshotv1.VolumeSnapshot](v, fsm.Key{Resource: Snapshots, Namespace: namespace, Name: name})
	if s == nil {
		return nil, fmt.Errorf("VolumeSnapshot %q does not exist in namespace %q", name, namespace)
	}
	if c := Decode[snapshotv1.VolumeSnapshotContent](v, ContentKey(s)); c != nil && ContentIsOf(c, s) {
		if c.Spec.Driver != copies.Driver {
			return nil, fmt.Errorf("VolumeSnapshot %q belongs to the driver %s; use a storage class of that driver", name, c.Spec.Driver)
		}
		if r := Record(v, ContentRecordKey(c).Name); r != nil && r.Spec.Snapshot && r.Spec.Capacity > 0 && r.DeletionTimestamp == nil {
			return r, nil
		}
	}
	return nil, fmt.Errorf("VolumeSnapshot %q is not ready to use; see kubectl describe volumesnapshot -n %s %s", name, namespace, name)
}
