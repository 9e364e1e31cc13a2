package status

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// Restarts reports whether a container that has exited should run again. The first restart rule that matches the exit code
// decides, then the container's own policy, then the pod's.
func Restarts(pod *corev1.Pod, c *corev1.Container, init bool, f *Container) bool {
	if f.Outdated {
		return true
	}
	policy := pod.Spec.RestartPolicy
	if c.RestartPolicy != nil {
		if _, matches := Rule(c, f.Ended.ExitCode); matches {
			return true // both possible actions restart this container
		}
		policy = corev1.RestartPolicy(*c.RestartPolicy)
	}
	if init && !podrules.IsSidecar(c) && policy == corev1.RestartPolicyAlways {
		policy = corev1.RestartPolicyOnFailure
	}
	switch policy {
	case corev1.RestartPolicyNever:
		return false
	case corev1.RestartPolicyOnFailure:
		return f.Ended.ExitCode != 0 || f.Unhealthy
	}
	return true
}

// Rule returns the action of the container's first restart rule that matches the exit code.
func Rule(c *corev1.Container, code int32) (corev1.ContainerRestartRuleAction, bool) {
	for _, rule := range c.RestartPolicyRules {
		if rule.ExitCodes == nil {
			continue
		}
		in := slices.Contains(rule.ExitCodes.Values, code)
		if in == (rule.ExitCodes.Operator == corev1.ContainerRestartRuleOnExitCodesOpIn) {
			return rule.Action, true
		}
	}
	return "", false
}
