package podspec

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maskGated copies from old to masked the fields that may change while a pod has scheduling gates: the gates, the node
// selector and the node affinity. The caller then rejects any remaining difference.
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
		if updated, found := spec.NodeSelector[key]; !found || updated != value {
			errs = append(errs, field.Invalid(path.Child("nodeSelector"), spec.NodeSelector,
				"only additions to spec.nodeSelector are allowed (no mutations or deletions)"))
			break
		}
	}
	updated := requiredTerms(spec)
	before := requiredTerms(old)
	at := path.Child("affinity", "nodeAffinity", required, "nodeSelectorTerms")
	if len(before) > 0 && len(updated) != len(before) {
		return append(errs, field.Invalid(at, updated, "no additions/deletions to non-empty NodeSelectorTerms list are allowed"))
	}
	for i := range before {
		if !narrower(updated[i], before[i]) {
			errs = append(errs, field.Invalid(at.Index(i), updated[i], "only additions are allowed (no mutations or deletions)"))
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

// narrower reports whether a term has all the requirements of old. An empty term selects no node, so it must stay empty.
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
