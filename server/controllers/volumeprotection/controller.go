package volumeprotection

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
)

const (
	claims  = "persistentvolumeclaims"
	volumes = "persistentvolumes"
)

// NewVolumes returns the controller of volumes.
func NewVolumes() controllers.Controller {
	return controllers.Controller{
		Name:    "pv-protection-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{volumes: controllers.Self},
		Plan: func(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
			return release(v, key, admission.VolumeProtection, func(obj fsm.Value) bool {
				return obj.(*corev1.PersistentVolume).Status.Phase == corev1.VolumeBound
			})
		},
	}
}

// release removes the finalizer from an object that is being deleted and is not in use.
func release(v fsm.View, key fsm.Key, finalizer string, used func(fsm.Value) bool) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok || stored.Value.GetDeletionTimestamp() == nil || !slices.Contains(stored.Value.GetFinalizers(), finalizer) || used(stored.Value) {
		return p
	}
	next := stored.Value.DeepCopyObject().(fsm.Value)
	next.SetFinalizers(slices.DeleteFunc(next.GetFinalizers(), func(f string) bool { return f == finalizer }))
	p.Update(key.Resource, next)
	return p
}
