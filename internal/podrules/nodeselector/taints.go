package nodeselector

import (
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

// Untolerated returns a taint that keeps the pod off the node, or nil.
func Untolerated(node *corev1.Node, pod *corev1.Pod) *corev1.Taint {
	for i := range node.Spec.Taints {
		taint := &node.Spec.Taints[i]
		if taint.Effect != corev1.TaintEffectPreferNoSchedule && !Tolerated(pod, taint) {
			return taint
		}
	}
	return nil
}

// Tolerated reports whether one of the pod's tolerations matches the taint.
func Tolerated(pod *corev1.Pod, taint *corev1.Taint) bool {
	return slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return Tolerates(&t, taint) })
}

// Tolerates reports whether one toleration matches one taint.
func Tolerates(t *corev1.Toleration, taint *corev1.Taint) bool {
	if (t.Effect != "" && t.Effect != taint.Effect) || (t.Key != "" && t.Key != taint.Key) {
		return false
	}
	switch t.Operator {
	case corev1.TolerationOpExists:
		return true
	case "", corev1.TolerationOpEqual:
		return t.Key != "" && t.Value == taint.Value
	case corev1.TolerationOpLt, corev1.TolerationOpGt:
		return compares(t.Operator, taint.Value, t.Value)
	}
	return false
}

// compares reports whether the taint's value is less than (Lt) or greater than (Gt) the toleration's. Both must be integers
// in canonical form. The API validates that for tolerations, but not for taints (KEP-5471).
func compares(op corev1.TolerationOperator, taint, toleration string) bool {
	have, err1 := strconv.ParseInt(taint, 10, 64)
	bound, err2 := strconv.ParseInt(toleration, 10, 64)
	if err1 != nil || err2 != nil || strconv.FormatInt(have, 10) != taint || strconv.FormatInt(bound, 10) != toleration {
		return false
	}
	if op == corev1.TolerationOpLt {
		return have < bound
	}
	return have > bound
}
