package admission

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// CompletePod returns the step that sets the defaults of a new pod that depend on all its containers. It runs after limit
// ranges and webhooks, which add resources and containers.
func CompletePod() Step {
	return func(_ context.Context, a *Attributes) error {
		pod, ok := a.Object.(*corev1.Pod)
		if !ok || a.Operation != Create || a.Subresource != "" {
			return nil
		}
		podrules.DefaultPodResources(&pod.Spec)
		pod.Status.QOSClass = podrules.ComputeQOS(&pod.Spec)
		for _, key := range podspec.ApplyAppArmor(pod) {
			a.Warnings = append(a.Warnings, "metadata.annotations["+key+`]: deprecated since v1.30; use the "appArmorProfile" field instead`)
		}
		return nil
	}
}

// VolumePhaseTime returns the step that records when a client has changed the phase of a PersistentVolume.
func VolumePhaseTime(now func() time.Time) Step {
	return func(_ context.Context, a *Attributes) error {
		volume, ok := a.Object.(*corev1.PersistentVolume)
		old, updated := a.Old.(*corev1.PersistentVolume)
		if !ok || !updated || volume.Status.Phase == old.Status.Phase {
			return nil
		}
		if since := volume.Status.LastPhaseTransitionTime; since == nil || since.Equal(old.Status.LastPhaseTransitionTime) {
			volume.Status.LastPhaseTransitionTime = new(metav1.NewTime(now().Truncate(time.Second)))
		}
		return nil
	}
}

// DeviceTaintTime returns the step that records when a DeviceTaintRule changes its effect. Tolerations count from then.
func DeviceTaintTime(now func() time.Time) Step {
	return func(_ context.Context, a *Attributes) error {
		rule, ok := a.Object.(*resourcev1.DeviceTaintRule)
		old, updated := a.Old.(*resourcev1.DeviceTaintRule)
		if !ok || !updated || rule.Spec.Taint.Effect == old.Spec.Taint.Effect {
			return nil
		}
		if rule.Spec.Taint.TimeAdded.Equal(old.Spec.Taint.TimeAdded) {
			rule.Spec.Taint.TimeAdded = new(metav1.NewTime(now().Truncate(time.Second)))
		}
		return nil
	}
}
