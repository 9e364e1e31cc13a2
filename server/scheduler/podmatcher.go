package scheduler

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	operators "k8s.io/apimachinery/pkg/selection"
	"k8s.io/apimachinery/pkg/types"
)

// podMatcher selects the pods that an affinity term or a spread constraint is about.
type podMatcher struct {
	id         string // the same for terms that mean the same; selectors of all and of no pods read alike
	namespaces []string
	wide       labels.Selector // also all namespaces that it selects; nil for none
	pods       labels.Selector
	owner      types.UID // if pods is nil: select the pods of this controller
}

// termOf returns the matcher for an affinity term of the pod.
func termOf(pod *corev1.Pod, t *corev1.PodAffinityTerm) podMatcher {
	out := podMatcher{namespaces: slices.Compact(slices.Sorted(slices.Values(t.Namespaces))), pods: selector(t.LabelSelector)}
	out.pods = narrow(out.pods, operators.In, t.MatchLabelKeys, pod)
	out.pods = narrow(out.pods, operators.NotIn, t.MismatchLabelKeys, pod)
	wide := ""
	if t.NamespaceSelector != nil {
		out.wide = selector(t.NamespaceSelector)
		wide = "/" + out.wide.String()
	} else if len(t.Namespaces) == 0 {
		out.namespaces = []string{pod.Namespace}
	}
	out.id = identify(out.namespaces, wide, out.pods.String(), out.pods.Empty())
	return out
}

// spreadTerm returns the matcher for the pods that a topology spread constraint counts.
func spreadTerm(pod *corev1.Pod, c *corev1.TopologySpreadConstraint) podMatcher {
	sel := narrow(selector(c.LabelSelector), operators.In, c.MatchLabelKeys, pod)
	return podMatcher{id: identify(pod.Namespace, sel.String(), sel.Empty()), namespaces: []string{pod.Namespace}, pods: sel}
}

// siblings returns the matcher for the pods of the pod's controller, or false if it has no controller.
func siblings(pod *corev1.Pod) (podMatcher, bool) {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return podMatcher{}, false
	}
	return podMatcher{id: string(owner.UID), namespaces: []string{pod.Namespace}, owner: owner.UID}, true
}

// selector converts a label selector. An invalid selector matches nothing.
func selector(s *metav1.LabelSelector) labels.Selector {
	sel, err := metav1.LabelSelectorAsSelector(s)
	if err != nil {
		return labels.Nothing()
	}
	return sel
}

// narrow confines a selector to pods that have, or do not have, the pod's own values of some labels (KEP-3243, KEP-3633).
func narrow(sel labels.Selector, op operators.Operator, keys []string, pod *corev1.Pod) labels.Selector {
	for _, key := range keys {
		v, ok := pod.Labels[key]
		if !ok {
			continue
		}
		// This fails only for an invalid label key or value, which a stored pod does not have.
		if r, err := labels.NewRequirement(key, op, []string{v}); err == nil {
			sel = sel.Add(*r)
		}
	}
	return sel
}

// matches reports whether the term selects the pod.
func (t *podMatcher) matches(pod *corev1.Pod, namespaces map[string]labels.Set) bool {
	if !slices.Contains(t.namespaces, pod.Namespace) && (t.wide == nil || !t.wide.Matches(namespaces[pod.Namespace])) {
		return false
	}
	if t.pods != nil {
		return t.pods.Matches(labels.Set(pod.Labels))
	}
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && owner.UID == t.owner
}

// The functions below return a pod's affinity and anti-affinity terms.

func required(pod *corev1.Pod) (affinity, antiAffinity []corev1.PodAffinityTerm) {
	if a := pod.Spec.Affinity; a != nil {
		if a.PodAffinity != nil {
			affinity = a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution
		}
		if a.PodAntiAffinity != nil {
			antiAffinity = a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
		}
	}
	return affinity, antiAffinity
}

func preferred(pod *corev1.Pod) (affinity, antiAffinity []corev1.WeightedPodAffinityTerm) {
	if a := pod.Spec.Affinity; a != nil {
		if a.PodAffinity != nil {
			affinity = a.PodAffinity.PreferredDuringSchedulingIgnoredDuringExecution
		}
		if a.PodAntiAffinity != nil {
			antiAffinity = a.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution
		}
	}
	return affinity, antiAffinity
}
