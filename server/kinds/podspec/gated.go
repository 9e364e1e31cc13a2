package podspec

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maskGated permits what may change as long as a pod is kept from scheduling: its gates, and which nodes it may go to.
func maskGated(masked, old *corev1.PodSpec) {
	masked.SchedulingGates = old.SchedulingGates
	if len(old.SchedulingGates) == 0 {
		return
	}
	masked.NodeSelector = old.NodeSelector
	var affinity corev1.Affinity
	if masked.Affinity != nil {
		affinity = *masked.Affinity
	}
	affinity.NodeAffinity = nodeAffinity(old)
	masked.Affinity = &affinity
	if old.Affinity == nil && affinity == (corev1.Affinity{}) {
		masked.Affinity = nil
	}
}

func nodeAffinity(spec *corev1.PodSpec) *corev1.NodeAffinity {
	if spec.Affinity == nil {
		return nil
	}
	return spec.Affinity.NodeAffinity
}

// validateNarrowed lets the choice of nodes of a gated pod only become narrower. The client that removes the gates may
// not widen what the pod's author asked for.
func validateNarrowed(spec, old *corev1.PodSpec, path *field.Path) field.ErrorList {
	if len(old.SchedulingGates) == 0 {
		return nil
	}
	var errs field.ErrorList
	for key, value := range old.NodeSelector {
		if now, there := spec.NodeSelector[key]; !there || now != value {
			errs = append(errs, field.Invalid(path.Child("nodeSelector"), spec.NodeSelector,
				"only additions to spec.nodeSelector are allowed (no mutations or deletions)"))
			break
		}
	}
	now := requiredTerms(spec)
	before := requiredTerms(old)
	at := path.Child("affinity", "nodeAffinity", required, "nodeSelectorTerms")
	if len(before) > 0 && len(now) != len(before) {
		return append(errs, field.Invalid(at, now, "no additions/deletions to non-empty NodeSelectorTerms list are allowed"))
	}
	for i := range before {
		if !narrower(now[i], before[i]) {
			errs = append(errs, field.Invalid(at.Index(i), now[i], "only additions are allowed (no mutations or deletions)"))
		}
	}
	return errs
}

func requiredTerms(spec *corev1.PodSpec) []corev1.NodeSelectorTerm {
	a := nodeAffinity(spec)
	if a == nil || a.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return nil
	}
	return a.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms
}

// narrower reports whether a term has all requirements of old. One without any selects no node, and must stay so.
func narrower(term, old corev1.NodeSelectorTerm) bool {
	labels := len(old.MatchExpressions)
	names := len(old.MatchFields)
	if labels+names == 0 {
		return len(term.MatchExpressions)+len(term.MatchFields) == 0
	}
	return len(term.MatchExpressions) >= labels && len(term.MatchFields) >= names &&
		equality.Semantic.DeepEqual(term.MatchExpressions[:labels], old.MatchExpressions) &&
		equality.Semantic.DeepEqual(term.MatchFields[:names], old.MatchFields)
}
