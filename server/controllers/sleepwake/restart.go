package sleepwake

import (
	"errors"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// checkRestart fails if the app's spec makes it unsafe to stop all its pods and create them again.
func checkRestart(a sleeping.App) error {
	set, isSet := a.Value.(*appsv1.StatefulSet)
	if isSet && set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
		return errors.New("its update strategy is OnDelete, so a wake would start updates that are being held back; use RollingUpdate")
	}
	affinity := a.Template.Spec.Affinity
	if affinity == nil || affinity.PodAffinity == nil {
		return nil
	}
	for _, term := range affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
		if !selectsOwnPods(term, a) {
			return errors.New("its pod affinity requires other pods nearby, which might be asleep when it wakes; make the affinity preferred")
		}
	}
	return nil
}

// selectsOwnPods reports whether the app's pods satisfy the term themselves. The scheduler then places the first one anywhere.
func selectsOwnPods(term corev1.PodAffinityTerm, a sleeping.App) bool {
	namesNoNamespace := len(term.Namespaces) == 0 && term.NamespaceSelector == nil
	inOwnNamespace := namesNoNamespace || slices.Contains(term.Namespaces, a.Namespace)
	return inOwnNamespace && len(term.MismatchLabelKeys) == 0 && controllers.SelectorMatches(term.LabelSelector, a.Template.Labels)
}
