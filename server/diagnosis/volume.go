package diagnosis

import (
	"cmp"
	"iter"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers/persistentvolume"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// slowAttach is how long an attacher may stay silent before that is an error.
const slowAttach = 2 * time.Minute

// boundClaims yields the pod's bound claims that the caller may read, each with its visit.
func (v visit) boundClaims(pod *corev1.Pod) iter.Seq2[visit, *corev1.PersistentVolumeClaim] {
	return func(yield func(visit, *corev1.PersistentVolumeClaim) bool) {
		for i := range pod.Spec.Volumes {
			name, _ := volumeutil.ClaimOf(pod, &pod.Spec.Volumes[i])
			if name == "" {
				continue
			}
			next := v.at(claims, pod.Namespace, name)
			c, _ := read[*corev1.PersistentVolumeClaim](next)
			if c == nil || c.Status.Phase != corev1.ClaimBound {
				continue
			}
			if !yield(next, c) {
				return
			}
		}
	}
}

// driversOf examines the CSI volumes of a pod that is scheduled but has not started.
func (v visit) driversOf(pod *corev1.Pod) {
	for i := range pod.Spec.Volumes {
		if inline := pod.Spec.Volumes[i].CSI; inline != nil {
			v.unregistered(inline.Driver, pod.Spec.NodeName)
		}
	}
	for next, c := range v.boundClaims(pod) {
		next.at(volumeutil.Volumes, "", c.Spec.VolumeName).csiVolume(pod.Spec.NodeName)
	}
}

// resizesOf examines the sizes of the pod's claims. A survey skips this, because it examines the claims separately.
func (v visit) resizesOf(pod *corev1.Pod) {
	if v.Survey {
		return
	}
	for next, c := range v.boundClaims(pod) {
		next.resize(c)
	}
}

// csiVolume examines whether the node can mount the visit's PersistentVolume.
func (v visit) csiVolume(node string) {
	pv, _ := read[*corev1.PersistentVolume](v)
	if pv == nil || pv.Spec.CSI == nil || volumeutil.IsDiskImage(pv) {
		return
	}
	if v.unregistered(pv.Spec.CSI.Driver, node) {
		return
	}
	if driver := volumeutil.Driver(v.View, pv.Spec.CSI.Driver); driver != nil && !ptr.Deref(driver.Spec.AttachRequired, true) {
		return
	}
	next := v.at(volumeutil.Attachments, "", attachment.Name(pv.Spec.CSI, node))
	switch a, allowed := read[*storagev1.VolumeAttachment](next); {
	case a != nil:
		next.attachment(a)
	case allowed && v.may(volumeutil.Attachments, "", ""):
		for o := range v.View.ByIndex(volumeutil.Attachments, kinds.ByCSIVolume, string(attachment.VolumeName(pv.Spec.CSI))) {
			v.attachedElsewhere(o.Value.(*storagev1.VolumeAttachment))
		}
	}
}

// unregistered adds a finding if the node's CSINode does not list the driver, and reports whether it did.
func (v visit) unregistered(driver, node string) bool {
	if !v.may(volumeutil.CSINodes, "", node) || volumeutil.NodeDriver(v.View, node, driver) != nil {
		return false
	}
	v.fail("the CSI driver "+driver+" is not registered on node "+node, nextRegister, podsOn(node))
	return true
}

func podsOn(node string) string { return "kubectl get pods -A --field-selector spec.nodeName=" + node }

func (v visit) attachment(a *storagev1.VolumeAttachment) {
	switch {
	case a.DeletionTimestamp != nil:
		v.detaching(a)
	case a.Status.Attached:
	case a.Status.AttachError != nil:
		v.fail(holtapi.Joined("failed to attach to node "+a.Spec.NodeName, a.Status.AttachError.Message), nextAttachError, v.kubectl("describe"))
	default:
		v.add(errorIf(v.Now.Sub(a.CreationTimestamp.Time) > slowAttach), "is waiting for the attacher of "+a.Spec.Attacher, nextAttacher, v.kubectl("describe"))
	}
}

func (v visit) detaching(a *storagev1.VolumeAttachment) {
	failure := ptr.Deref(a.Status.DetachError, storagev1.VolumeError{}).Message
	v.add(errorIf(failure != "" || v.Now.Sub(a.DeletionTimestamp.Time) > slowAttach),
		holtapi.Joined("is still being detached from node "+a.Spec.NodeName, failure),
		"start the attacher of "+a.Spec.Attacher+", or check its logs", v.kubectl("describe"))
}

// attachedElsewhere explains a volume that can be attached to only one node, and is still attached to another.
func (v visit) attachedElsewhere(a *storagev1.VolumeAttachment) {
	if a.DeletionTimestamp != nil {
		v.at(volumeutil.Attachments, "", a.Name).detaching(a)
		return
	}
	cause := "is still attached to node " + a.Spec.NodeName
	next := v.at(nodes, "", a.Spec.NodeName)
	switch n, allowed := read[*corev1.Node](next); {
	case !allowed || n != nil && podrules.NodeReady(n):
		if a.Annotations[attachment.DetachingAnnotation] != "" {
			v.wait(cause+", which has not unmounted it yet", "wait, or check the logs of the CSI driver's pod on that node", podsOn(a.Spec.NodeName))
			return
		}
		v.warn(cause, nextOneNode, podsOn(a.Spec.NodeName))
	case n == nil:
		v.wait(cause+", which does not exist", "wait: the volume is detached 6 minutes after the last pod that used it on that node is gone", "")
	default:
		command := next.change("taint")
		if command != "" {
			command += " " + corev1.TaintNodeOutOfService + "=nodeshutdown:NoExecute"
		}
		v.fail(cause+", which is not ready", "start that node, or make sure that it is powered off and then give it the out-of-service taint, "+
			"which detaches the volume immediately", command)
	}
}

// resize explains a bound claim that does not have the size or the VolumeAttributesClass that it asks for.
func (v visit) resize(c *corev1.PersistentVolumeClaim) {
	const readLog = "check the logs of the CSI driver and its resizer"
	condition := func(t corev1.PersistentVolumeClaimConditionType) *corev1.PersistentVolumeClaimCondition {
		i := slices.IndexFunc(c.Status.Conditions, func(have corev1.PersistentVolumeClaimCondition) bool {
			return have.Type == t && have.Status == corev1.ConditionTrue
		})
		if i < 0 {
			return nil
		}
		return &c.Status.Conditions[i]
	}
	if failed := condition(corev1.PersistentVolumeClaimVolumeModifyVolumeError); failed != nil {
		v.warn(holtapi.Joined("changing its VolumeAttributesClass failed", failed.Message), readLog+", or choose another class", v.kubectl("describe"))
	}
	have := c.Status.Capacity.Storage()
	want := c.Spec.Resources.Requests.Storage()
	if have.IsZero() || want.Cmp(*have) <= 0 {
		return
	}
	cause := "its resize from " + have.String() + " to " + want.String()
	controllerError := condition(corev1.PersistentVolumeClaimControllerResizeError)
	nodeError := condition(corev1.PersistentVolumeClaimNodeResizeError)
	rejection := v.lastEvent(c, "VolumeResizeFailed")
	switch failed := cmp.Or(controllerError, nodeError); {
	case failed != nil:
		v.warn(holtapi.Joined(cause+" failed", failed.Message), readLog+", or request a smaller size", v.kubectl("describe"))
	case condition(corev1.PersistentVolumeClaimFileSystemResizePending) != nil:
		v.warn(cause+" is waiting for a node to grow the file system",
			"start a pod that uses the PVC; if the driver can only resize offline, restart the pod",
			v.kubectl("describe"))
	case condition(corev1.PersistentVolumeClaimResizing) != nil:
		v.wait(cause+" is in progress", "wait, or "+readLog, v.kubectl("describe"))
	case rejection != nil && rejection.Source.Component == persistentvolume.New().Name:
		v.warn(holtapi.Joined(cause+" has not begun", rejection.Message), "fix this, or request a smaller size", v.kubectl("describe"))
	default:
		v.warn(cause+" is waiting for a resizer",
			"start the CSI driver's resizer; only CSI volumes and the volumes of Holt's own StorageClasses can be expanded", v.kubectl("describe"))
	}
}
