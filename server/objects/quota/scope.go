package quota

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
)

// Selects reports whether obj is within all scopes of spec. Only pods and claims have scopes.
func Selects(spec *corev1.ResourceQuotaSpec, obj fsm.Value) bool {
	for _, scope := range spec.Scopes {
		if !within(corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists}, obj) {
			return false
		}
	}
	if spec.ScopeSelector == nil {
		return true
	}
	for _, r := range spec.ScopeSelector.MatchExpressions {
		if !within(r, obj) {
			return false
		}
	}
	return true
}

func within(r corev1.ScopedResourceSelectorRequirement, obj fsm.Value) bool {
	switch obj := obj.(type) {
	case *corev1.Pod:
		return podWithin(r, obj)
	case *corev1.PersistentVolumeClaim:
		return r.ScopeName == corev1.ResourceQuotaScopeVolumeAttributesClass && anyMatches(r, attributesClasses(obj))
	}
	return false
}

func podWithin(r corev1.ScopedResourceSelectorRequirement, pod *corev1.Pod) bool {
	switch r.ScopeName {
	case corev1.ResourceQuotaScopeTerminating:
		return bounded(pod)
	case corev1.ResourceQuotaScopeNotTerminating:
		return !bounded(pod)
	case corev1.ResourceQuotaScopeBestEffort:
		return podrules.ComputeQOS(&pod.Spec) == corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopeNotBestEffort:
		return podrules.ComputeQOS(&pod.Spec) != corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopePriorityClass:
		var names []string
		if pod.Spec.PriorityClassName != "" {
			names = []string{pod.Spec.PriorityClassName}
		}
		return anyMatches(r, names)
	case corev1.ResourceQuotaScopeCrossNamespacePodAffinity:
		return crossesNamespaces(pod.Spec.Affinity)
	}
	return false
}

// bounded reports whether the pod has an active deadline.
func bounded(pod *corev1.Pod) bool {
	return pod.Spec.ActiveDeadlineSeconds != nil && *pod.Spec.ActiveDeadlineSeconds >= 0
}

// anyMatches reports whether one of the names, or their absence, satisfies the requirement.
func anyMatches(r corev1.ScopedResourceSelectorRequirement, names []string) bool {
	switch r.Operator {
	case corev1.ScopeSelectorOpExists:
		return len(names) > 0
	case corev1.ScopeSelectorOpDoesNotExist:
		return len(names) == 0
	case corev1.ScopeSelectorOpIn:
		return slices.ContainsFunc(names, func(n string) bool { return slices.Contains(r.Values, n) })
	case corev1.ScopeSelectorOpNotIn:
		return len(names) == 0 || slices.ContainsFunc(names, func(n string) bool { return !slices.Contains(r.Values, n) })
	}
	return false
}

// attributesClasses returns a claim's wanted, current and target VolumeAttributesClass.
func attributesClasses(c *corev1.PersistentVolumeClaim) []string {
	var names []string
	add := func(name *string) {
		if name != nil && *name != "" {
			names = append(names, *name)
		}
	}
	add(c.Spec.VolumeAttributesClassName)
	add(c.Status.CurrentVolumeAttributesClassName)
	if s := c.Status.ModifyVolumeStatus; s != nil {
		add(&s.TargetVolumeAttributesClassName)
	}
	return names
}

// crossesNamespaces reports whether a pod's placement depends on pods of other namespaces.
func crossesNamespaces(a *corev1.Affinity) bool {
	if a == nil {
		return false
	}
	var terms []corev1.PodAffinityTerm
	var weighted []corev1.WeightedPodAffinityTerm
	if p := a.PodAffinity; p != nil {
		terms = append(terms, p.RequiredDuringSchedulingIgnoredDuringExecution...)
		weighted = append(weighted, p.PreferredDuringSchedulingIgnoredDuringExecution...)
	}
	if p := a.PodAntiAffinity; p != nil {
		terms = append(terms, p.RequiredDuringSchedulingIgnoredDuringExecution...)
		weighted = append(weighted, p.PreferredDuringSchedulingIgnoredDuringExecution...)
	}
	for _, w := range weighted {
		terms = append(terms, w.PodAffinityTerm)
	}
	return slices.ContainsFunc(terms, func(t corev1.PodAffinityTerm) bool {
		return len(t.Namespaces) > 0 || t.NamespaceSelector != nil
	})
}
