package nodeselector

import (
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// MatchesPod reports whether a pod's nodeSelector and required node affinity let the pod run on the node.
func MatchesPod(n *corev1.Node, spec *corev1.PodSpec) bool {
	for key, want := range spec.NodeSelector {
		if value, has := n.Labels[key]; !has || value != want {
			return false
		}
	}
	a := spec.Affinity
	return a == nil || a.NodeAffinity == nil || Matches(n, a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution)
}

// Matches reports whether the node matches any term of the selector. A nil selector matches every node.
func Matches(n *corev1.Node, s *corev1.NodeSelector) bool {
	if s == nil {
		return true
	}
	for i := range s.NodeSelectorTerms {
		if MatchesTerm(n, &s.NodeSelectorTerms[i]) {
			return true
		}
	}
	return false
}

// MatchesTerm reports whether the node meets all requirements of the term.
func MatchesTerm(n *corev1.Node, t *corev1.NodeSelectorTerm) bool {
	if len(t.MatchExpressions)+len(t.MatchFields) == 0 {
		return false // an empty term selects nothing
	}
	for i := range t.MatchFields {
		r := &t.MatchFields[i]
		if !requirementMatches(r, n.Name, r.Key == metav1.ObjectNameField) {
			return false
		}
	}
	for i := range t.MatchExpressions {
		r := &t.MatchExpressions[i]
		if value, has := n.Labels[r.Key]; !requirementMatches(r, value, has) {
			return false
		}
	}
	return true
}

// requirementMatches evaluates a requirement on the value of a label or field, which the node may lack.
func requirementMatches(r *corev1.NodeSelectorRequirement, value string, has bool) bool {
	switch r.Operator {
	case corev1.NodeSelectorOpExists:
		return has
	case corev1.NodeSelectorOpDoesNotExist:
		return !has
	case corev1.NodeSelectorOpIn:
		return has && slices.Contains(r.Values, value)
	case corev1.NodeSelectorOpNotIn:
		return !has || !slices.Contains(r.Values, value)
	}
	return numberMatches(r, value, has)
}

// numberMatches evaluates Gt and Lt, which compare whole numbers.
func numberMatches(r *corev1.NodeSelectorRequirement, value string, has bool) bool {
	if !has || len(r.Values) != 1 {
		return false
	}
	have, err1 := strconv.ParseInt(value, 10, 64)
	bound, err2 := strconv.ParseInt(r.Values[0], 10, 64)
	if err1 != nil || err2 != nil {
		return false
	}
	return (r.Operator == corev1.NodeSelectorOpGt && have > bound) || (r.Operator == corev1.NodeSelectorOpLt && have < bound)
}
