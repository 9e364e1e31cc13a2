package volumeprotection

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
)

const attributes = "volumeattributesclasses.storage.k8s.io"

// NewAttributes returns the controller that protects VolumeAttributesClasses.
func NewAttributes() controllers.Controller {
	return controllers.Controller{
		Name:    "vac-protection-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{attributes: controllers.Self, claims: terminatingClasses, volumes: terminatingClasses},
		Plan: func(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
			return release(v, key, admission.AttributesProtection, func(fsm.Value) bool { return classInUse(v, key.Name) })
		},
	}
}

// terminatingClasses returns the classes that are being deleted, because the changed claim or volume may have been their
// last user.
func terminatingClasses(v fsm.View, _ *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for o := range v.List(attributes, "") {
		if o.Value.GetDeletionTimestamp() != nil {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// classInUse reports whether a claim or a volume has the class, wants it or is being given it.
func classInUse(v fsm.View, class string) bool {
	is := func(name *string) bool { return name != nil && *name == class }
	for o := range v.List(claims, "") {
		c, ok := o.Value.(*corev1.PersistentVolumeClaim)
		if !ok {
			continue
		}
		modifying := c.Status.ModifyVolumeStatus
		isTarget := modifying != nil && modifying.TargetVolumeAttributesClassName == class
		if is(c.Spec.VolumeAttributesClassName) || is(c.Status.CurrentVolumeAttributesClassName) || isTarget {
			return true
		}
	}
	for o := range v.List(volumes, "") {
		if pv, ok := o.Value.(*corev1.PersistentVolume); ok && is(pv.Spec.VolumeAttributesClassName) {
			return true
		}
	}
	return false
}
