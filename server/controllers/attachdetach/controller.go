package attachdetach

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	name  = "attachdetach-controller"
	nodes = "nodes"
)

// New returns the controller. Its keys are nodes, and volumes under their attachment.VolumeName.
func New() controllers.Controller {
	unused := unusedSince{}
	return controllers.Controller{
		Name:  name,
		Begin: func() { clear(unused) },
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"pods": func(v fsm.View, o *fsm.Object) []fsm.Key {
				pod := o.Value.(*corev1.Pod)
				volumes := volumeutil.CSIVolumes(v, pod)
				unused.restart(v, pod, volumes)
				return keysOf(volumes...)
			},
			nodes:              keysForNode,
			volumeutil.Claims:  keysForClaim,
			volumeutil.Volumes: func(_ fsm.View, o *fsm.Object) []fsm.Key { return keysOf(o.Value.(*corev1.PersistentVolume)) },
			volumeutil.Drivers: keysForDriver,
			volumeutil.Attachments: func(v fsm.View, o *fsm.Object) []fsm.Key {
				unused.forget(v, o)
				return keysForAttachment(o.Value.(*storagev1.VolumeAttachment))
			},
		},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
			if key.Resource == nodes {
				return planNode(v, key)
			}
			p := volumePlan{view: v, now: now, name: corev1.UniqueVolumeName(key.Name), unused: unused}
			p.reconcile()
			return p.Plan
		},
	}
}

// unusedSince maps each attachment to the time at which this leader first saw that no pod needs it.
type unusedSince map[types.UID]time.Time

// of returns the time since which the attachment has been unused. The first call starts the timer.
func (u unusedSince) of(a *storagev1.VolumeAttachment, now time.Time) time.Time {
	if _, known := u[a.UID]; !known {
		u[a.UID] = now
	}
	return u[a.UID]
}

// forget drops the time of an attachment that is gone or is needed again.
func (u unusedSince) forget(v fsm.View, changed *fsm.Object) {
	uid := changed.Value.GetUID()
	if o, ok := v.Get(changed.Key); !ok || o.Value.GetUID() != uid || o.Value.GetAnnotations()[attachment.DetachingAnnotation] == "" {
		delete(u, uid)
	}
}

// restart resets the timers of the attachments that a pod needs. This cannot wait for the next plan, because the pod may
// be gone again by then.
func (u unusedSince) restart(v fsm.View, pod *corev1.Pod, volumes []*corev1.PersistentVolume) {
	if len(u) == 0 || podrules.HasEnded(pod) || (user{pod: pod}).leaving() {
		return
	}
	for _, pv := range volumes {
		if a := volumeutil.Attachment(v, pv, pod.Spec.NodeName); a != nil {
			delete(u, a.UID)
		}
	}
}

func volumeKey(name string) fsm.Key { return fsm.Key{Resource: volumeutil.Volumes, Name: name} }

// keysOf returns the keys of the CSI volumes. It skips other volumes and nil.
func keysOf(volumes ...*corev1.PersistentVolume) (keys []fsm.Key) {
	for _, pv := range volumes {
		if pv != nil && pv.Spec.CSI != nil {
			keys = append(keys, volumeKey(string(attachment.VolumeName(pv.Spec.CSI))))
		}
	}
	return keys
}

func keysForClaim(v fsm.View, o *fsm.Object) []fsm.Key {
	return keysOf(volumeutil.Volume(v, o.Value.(*corev1.PersistentVolumeClaim).Spec.VolumeName))
}

func keysForDriver(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for pv := range volumeutil.All(v) {
		if pv.Spec.CSI != nil && pv.Spec.CSI.Driver == o.Name {
			keys = append(keys, keysOf(pv)...)
		}
	}
	return keys
}

func keysForAttachment(a *storagev1.VolumeAttachment) []fsm.Key {
	volume := a.Annotations[attachment.VolumeAnnotation]
	if volume == "" {
		return nil
	}
	return []fsm.Key{volumeKey(volume), {Resource: nodes, Name: a.Spec.NodeName}}
}

// keysForNode returns the node, and the volumes that wait to be detached from it.
func keysForNode(v fsm.View, node *fsm.Object) []fsm.Key {
	keys := []fsm.Key{node.Key}
	for o := range v.ByIndex(volumeutil.Attachments, kinds.ByNode, node.Name) {
		if o.Value.GetAnnotations()[attachment.DetachingAnnotation] != "" {
			keys = append(keys, keysForAttachment(o.Value.(*storagev1.VolumeAttachment))...)
		}
	}
	return keys
}
