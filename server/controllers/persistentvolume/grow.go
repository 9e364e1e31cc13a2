package persistentvolume

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// grown returns a copy of the record with the claim's larger request, or nil if the record must stay as it is. If a node
// lacks the space, or the namespace's share does, it also records an Event.
func (p provisioner) grown(room *volumeutil.Room, c *corev1.PersistentVolumeClaim, record *copies.VolumeCopies) *copies.VolumeCopies {
	want := volumeutil.ImageSize(c, record.Spec.FSType)
	if want <= record.Spec.Request || c.DeletionTimestamp != nil || record.DeletionTimestamp != nil || record.Spec.Arriving() != nil {
		return nil
	}
	for _, one := range record.Spec.Copies {
		if one.State == copies.Retired {
			continue
		}
		if err := checkGrowth(room, c, one.Node, want-max(record.Spec.Request, one.Size)); err != nil {
			p.events.recordOnClaim(c, corev1.EventTypeWarning, "VolumeResizeFailed", err.Error())
			p.plan.At(p.now.Add(retryInterval))
			return nil
		}
	}
	next := record.DeepCopy()
	next.Spec.Request = want
	return next
}

// checkGrowth returns an error for users unless the claim's disk image on the node can get more bytes.
func checkGrowth(room *volumeutil.Room, c *corev1.PersistentVolumeClaim, node string, more int64) error {
	if room.Free(node) < more {
		return fmt.Errorf("node %s has no room for the volume to grow to %s; "+
			"request a smaller size, move a volume off that node with holt volume move, or delete volumes whose data you no longer need",
			node, new(requestOf(c)))
	}
	if err := room.CheckShare(c.Namespace, node, more); err != nil {
		return fmt.Errorf("the volume cannot grow to %s on node %s: %w", new(requestOf(c)), node, err)
	}
	return nil
}

// grow takes the next step of an expansion. As with a CSI driver, the volume's capacity follows the disk images, and the
// claim's capacity follows the file system.
func (p provisioner) grow(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim, record *copies.VolumeCopies) {
	if p.grown(volumeutil.NewRoom(p.view), c, record) != nil {
		p.plan.Next = append(p.plan.Next, reservation)
		return
	}
	spec := &record.Spec
	size := storage(record.Spec.Request)
	if c.Status.Capacity.Storage().Cmp(requestOf(c)) < 0 {
		if verdict := spec.Health(volumeutil.NodesReady(p.view)); verdict.Health != copies.Healthy || spec.Arriving() != nil {
			p.events.recordOnClaim(c, corev1.EventTypeWarning, "Resizing", "The volume cannot grow while "+verdict.Reason+". Next: "+verdict.Next)
		}
	}
	if c.Status.Capacity.Storage().Value() >= spec.Request {
		return
	}
	next := c.DeepCopy()
	next.Status.AllocatedResources = size
	tooSmall := func(one copies.Copy) bool { return one.State == copies.Current && one.Size < spec.Request }
	switch {
	case spec.Capacity < spec.Request && slices.ContainsFunc(spec.Copies, tooSmall):
		p.setResizeStatus(next, corev1.PersistentVolumeClaimControllerResizeInProgress, corev1.PersistentVolumeClaimResizing, "")
	case pv.Spec.Capacity.Storage().Value() < spec.Request:
		larger := pv.DeepCopy()
		larger.Spec.Capacity = size
		p.plan.Update(volumeutil.Volumes, larger)
		return
	case spec.Capacity < spec.Request:
		p.setResizeStatus(next, corev1.PersistentVolumeClaimNodeResizePending, corev1.PersistentVolumeClaimFileSystemResizePending,
			"Waiting for the node to grow the file system.")
	default:
		next.Status.Capacity = size
		next.Status.AllocatedResourceStatuses = nil
		next.Status.Conditions = slices.DeleteFunc(next.Status.Conditions, aboutResize)
		p.finishResize(next, pv)
		return
	}
	p.reportProblems(c, record, "VolumeResizeFailed")
	if !equality.Semantic.DeepEqual(next.Status, c.Status) {
		p.plan.UpdateStatus(volumeutil.Claims, next)
	}
}

// setResizeStatus sets the claim's resize status, and replaces its other resize condition with the given one.
func (p provisioner) setResizeStatus(c *corev1.PersistentVolumeClaim, status corev1.ClaimResourceStatus, kind corev1.PersistentVolumeClaimConditionType, message string) {
	c.Status.AllocatedResourceStatuses = map[corev1.ResourceName]corev1.ClaimResourceStatus{corev1.ResourceStorage: status}
	if !slices.ContainsFunc(c.Status.Conditions, func(have corev1.PersistentVolumeClaimCondition) bool { return have.Type == kind }) {
		c.Status.Conditions = append(slices.DeleteFunc(c.Status.Conditions, aboutResize), corev1.PersistentVolumeClaimCondition{
			Type: kind, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(p.now), Message: message})
	}
}

func aboutResize(c corev1.PersistentVolumeClaimCondition) bool {
	return c.Type == corev1.PersistentVolumeClaimResizing || c.Type == corev1.PersistentVolumeClaimFileSystemResizePending
}
