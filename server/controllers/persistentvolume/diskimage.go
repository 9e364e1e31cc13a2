package persistentvolume

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// provisionImage plans the next step toward a disk image volume: first the record, then the PersistentVolume.
func (p provisioner) provisionImage(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) {
	if p.held(c) {
		return
	}
	switch record := volumeutil.Record(p.view, volumeutil.VolumeName(c)); {
	case record == nil:
		if order, _ := p.order(volumeutil.NewRoom(p.view), c, class); order != nil {
			p.plan.Next = append(p.plan.Next, reservation)
		}
	case record.DeletionTimestamp != nil, stranded(p.view, record) && volumeutil.Has(record, volumeutil.PendingClaim):
		// The record is about to be removed, which triggers another plan for the claim.
	case record.Spec.Source != "" && record.Spec.Capacity == 0: // users expect a Bound claim to have its data
		p.events.recordOnClaim(c, corev1.EventTypeNormal, "Provisioning", "Copying the data source "+record.Spec.Source)
		p.reportProblems(c, record, "ProvisioningFailed")
	default:
		p.create(c, p.imageFor(c, class, record))
	}
}

// order returns the claim's order and the node for its first copy. If the claim must wait, it records an Event with the
// reason and returns nil.
func (p provisioner) order(room *volumeutil.Room, c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass) (*volumeutil.Order, string) {
	selected := c.Annotations[selectednode.Annotation]
	order, err := volumeutil.OrderOf(p.view, c, class)
	node := volumeutil.Node(p.view, selected)
	switch {
	case err != nil: // reported after the switch
	case selected == "":
		node, err = order.Roomiest(room)
	case node == nil:
		p.reselect(c, "is gone")
		return nil, ""
	default:
		why, share := order.Explain(room, node)
		if share != nil {
			why += ": " + share.Error()
		}
		if why != "" {
			p.reselect(c, why)
			return nil, ""
		}
	}
	if err != nil {
		p.reportFailure(c, err)
		p.plan.At(p.now.Add(retryInterval)) // no watch covers offers and data sources
		return nil, ""
	}
	return order, node.Name
}

// warnIfUnschedulable records an Event on a claim that is waiting for a node, if the scheduler will not find one.
func (p provisioner) warnIfUnschedulable(c *corev1.PersistentVolumeClaim) {
	class := volumeutil.Class(p.view, volumeutil.ClassName(c))
	if class.Provisioner != copies.Driver || c.DeletionTimestamp != nil {
		return
	}
	if volumeutil.Record(p.view, volumeutil.VolumeName(c)) != nil { // it has lost its selected node
		p.provisionImage(c, class)
		return
	}
	room := volumeutil.NewRoom(p.view)
	order, err := volumeutil.OrderOf(p.view, c, class)
	// An error is not reported here, because p.order runs into it again and records the Event.
	if err == nil && order.Fits(room) {
		return
	}
	if volumeutil.Best(c, volumeutil.All(p.view), false) == nil {
		p.order(room, c, class) // called only for the Event that it records
	}
}

// reportProblems records an Event for each problem that an agent reports about its copy.
func (p provisioner) reportProblems(c *corev1.PersistentVolumeClaim, record *copies.VolumeCopies, reason string) {
	for _, one := range record.Spec.Copies {
		if one.Problem != "" {
			p.events.recordOnClaim(c, corev1.EventTypeWarning, reason, fmt.Sprintf("node %s: %s", one.Node, one.Problem))
		}
	}
}

func (p provisioner) imageFor(c *corev1.PersistentVolumeClaim, class *storagev1.StorageClass, record *copies.VolumeCopies) *corev1.PersistentVolume {
	pv := p.volumeFor(c, class, copies.Finalizer)
	pv.Spec.Capacity = storage(record.Spec.Request)
	pv.Spec.MountOptions = slices.Clone(class.MountOptions)
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: record.Name, FSType: record.Spec.FSType}
	return pv
}

func storage(bytes int64) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(bytes, resource.BinarySI)}
}
