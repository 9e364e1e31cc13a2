package volumeutil

import (
	"fmt"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Source is the disk image from which a new volume or volume snapshot is copied.
type Source struct {
	Record *copies.VolumeCopies
	// Node has the image, and must get the first copy of the new record.
	Node string
	// mayPause is the parameter of the source's storage class.
	mayPause bool
}

// SourceOf returns the source of a claim of Holt's driver, or nil if the claim begins empty. The error is shown to users.
func SourceOf(v fsm.View, c *corev1.PersistentVolumeClaim) (*Source, error) {
	if c.Spec.DataSourceRef == nil {
		return nil, nil
	}
	record, err := sourceRecord(v, c)
	if err != nil {
		return nil, err
	}
	mode := corev1.PersistentVolumeFilesystem
	if record.Spec.FSType == "" {
		mode = corev1.PersistentVolumeBlock
	}
	if ptr.Deref(c.Spec.VolumeMode, corev1.PersistentVolumeFilesystem) != mode {
		return nil, fmt.Errorf("the data source has volumeMode %s; create the claim with that mode", mode)
	}
	return AsSource(v, record)
}

// RestoredSnapshot returns the name of the VolumeSnapshot that is a claim's data source, or nothing.
func RestoredSnapshot(c *corev1.PersistentVolumeClaim) string {
	if ref := c.Spec.DataSourceRef; ref != nil && ref.Kind == "VolumeSnapshot" && ptr.Deref(ref.APIGroup, "") == snapshotv1.GroupName {
		return ref.Name
	}
	return ""
}

func sourceRecord(v fsm.View, c *corev1.PersistentVolumeClaim) (*copies.VolumeCopies, error) {
	switch ref := c.Spec.DataSourceRef; {
	case ptr.Deref(ref.Namespace, c.Namespace) != c.Namespace:
		return nil, fmt.Errorf("the data source must be in the claim's namespace %q", c.Namespace)
	case RestoredSnapshot(c) != "":
		return SnapshotRecord(v, c.Namespace, ref.Name)
	case ref.Kind == "PersistentVolumeClaim" && ptr.Deref(ref.APIGroup, "") == "":
		return ClaimRecord(v, c.Namespace, ref.Name)
	default:
		return nil, fmt.Errorf("the data source is a %s; Holt copies only a VolumeSnapshot or a PersistentVolumeClaim", ref.Kind)
	}
}

// ClaimRecord returns the record of the volume that is bound to a claim. The error is shown to users.
func ClaimRecord(v fsm.View, namespace, name string) (*copies.VolumeCopies, error) {
	c := Claim(v, namespace, name)
	if c == nil {
		return nil, fmt.Errorf("claim %q does not exist in namespace %q", name, namespace)
	}
	pv := Volume(v, c.Spec.VolumeName)
	if pv == nil || !FullyBound(c) || !Reserves(pv, c) {
		return nil, fmt.Errorf("claim %q has no volume yet; it gets a volume when a pod uses it", name)
	}
	if !IsDiskImage(pv) {
		return nil, fmt.Errorf("claim %q uses the storage class %q; only the \"sized\" and \"replicated\" classes support snapshots and clones. "+
			"Copy its files into such a volume", name, ClassName(c))
	}
	record := RecordOf(v, pv)
	if record == nil {
		return nil, fmt.Errorf("the volume of claim %q has no VolumeCopies object with the same name", name)
	}
	return record, nil
}

// AsSource finds the copy of a record that can be read now. For a replicated volume, that is the primary's copy.
func AsSource(v fsm.View, record *copies.VolumeCopies) (*Source, error) {
	switch {
	case record.DeletionTimestamp != nil:
		return nil, fmt.Errorf("the source %s is being deleted", record.Name)
	case record.Spec.Capacity == 0:
		return nil, fmt.Errorf("the source %s is still being created", record.Name)
	case Has(record, volumedata.LastUsedOnAnnotation):
		return nil, fmt.Errorf("a restore has pointed the source volume %s to an outdated copy; see holt volume list", record.Name)
	}
	mayPause := false
	if pv := Volume(v, record.Name); pv != nil {
		class := Class(v, VolumeClass(pv))
		mayPause = class != nil && class.Parameters["mayPause"] == "true"
	}
	for _, c := range record.Spec.Copies {
		mirror := record.Spec.Mirror
		isPrimary := mirror == nil || mirror.Primary == c.Node && !mirror.Restored
		if record.Spec.Serves(c.Node) && isPrimary {
			return &Source{Record: record, Node: c.Node, mayPause: mayPause}, nil
		}
	}
	return nil, fmt.Errorf("the source volume %s has no usable copy; see holt volume list", record.Name)
}

// Size is the smallest Request of a record that can hold the source.
func (s *Source) Size() int64 { return max(s.Record.Spec.Request, s.Record.Spec.Capacity) }

// Fill makes a new record begin with the source's content, or says why the record cannot hold it.
// Only the source's class can permit a pause, because the source's pods have to wait.
func (s *Source) Fill(spec *copies.Spec) error {
	switch from := s.Record.Spec; {
	case spec.FSType != from.FSType:
		return fmt.Errorf("the data source uses the file system %s, but the class uses %s; use a class with the parameter fsType: %[1]s", from.FSType, spec.FSType)
	case spec.Request < s.Size():
		return fmt.Errorf("the claim is smaller than its data source; create it with a request of at least %s", resource.NewQuantity(s.Size(), resource.BinarySI))
	}
	spec.Source = s.Record.Name
	spec.MayPause = s.mayPause
	return nil
}
