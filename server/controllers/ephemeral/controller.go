package ephemeral

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// New returns the controller. Its keys are pods.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "ephemeral-volume-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"pods":            podWithEphemeralVolumes,
			volumeutil.Claims: controllers.ControllerOf("Pod", "pods"),
		},
		Plan: plan,
	}
}

// podWithEphemeralVolumes marks a pod as dirty if it has a generic ephemeral volume.
func podWithEphemeralVolumes(_ fsm.View, o *fsm.Object) []fsm.Key {
	pod, ok := o.Value.(*corev1.Pod)
	if !ok {
		return nil
	}
	for i := range pod.Spec.Volumes {
		if pod.Spec.Volumes[i].Ephemeral != nil {
			return []fsm.Key{o.Key}
		}
	}
	return nil
}

func plan(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
	var p controllers.Plan
	o, ok := v.Get(key)
	if !ok {
		return p
	}
	pod, ok := o.Value.(*corev1.Pod)
	if !ok || pod.DeletionTimestamp != nil || podrules.HasEnded(pod) {
		return p
	}
	for i := range pod.Spec.Volumes {
		volume := &pod.Spec.Volumes[i]
		if volume.Ephemeral == nil || volume.Ephemeral.VolumeClaimTemplate == nil {
			continue
		}
		name, _ := volumeutil.ClaimOf(pod, volume)
		if c := volumeutil.Claim(v, pod.Namespace, name); c == nil {
			p.Create(volumeutil.Claims, claimFor(pod, name, volume.Ephemeral.VolumeClaimTemplate))
		} else if !metav1.IsControlledBy(c, pod) {
			volumeevents.Tell(v, &p, "ephemeral-volume-controller", volumeevents.Note{Resource: "pods", About: pod,
				Event: controllers.Event{Type: corev1.EventTypeWarning, Reason: "ErrorCreatingClaim", Message: volumeutil.Foreign(pod, c)}})
		}
	}
	return p
}

func claimFor(pod *corev1.Pod, name string, t *corev1.PersistentVolumeClaimTemplate) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       pod.Namespace,
			Name:            name,
			Labels:          maps.Clone(t.Labels),
			Annotations:     maps.Clone(t.Annotations),
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))},
		},
		Spec: *t.Spec.DeepCopy(),
	}
}
