package job

import (
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// verdict is the result of the first podFailurePolicy rule that matches a failed pod. The zero value means that no rule
// matched, so the failure simply counts toward the backoff limit.
type verdict struct {
	action  batchv1.PodFailurePolicyAction
	message string // the explanation, for the action FailJob
}

func (v verdict) counts() bool { return v.action != batchv1.PodFailurePolicyActionIgnore }

func applyFailurePolicy(policy *batchv1.PodFailurePolicy, pod *corev1.Pod) verdict {
	if policy == nil {
		return verdict{}
	}
	for i, rule := range policy.Rules {
		what := ""
		switch {
		case rule.OnExitCodes != nil:
			if c := exitOf(&pod.Status, rule.OnExitCodes); c != nil {
				what = fmt.Sprintf("Container %s for pod %s/%s failed with exit code %d", c.Name, pod.Namespace, pod.Name,
					c.State.Terminated.ExitCode)
			}
		default:
			if c := conditionOf(&pod.Status, rule.OnPodConditions); c != nil {
				what = fmt.Sprintf("Pod %s/%s has condition %s", pod.Namespace, pod.Name, c.Type)
			}
		}
		if what != "" {
			return verdict{rule.Action, fmt.Sprintf("%s matching %s rule at index %d", what, rule.Action, i)}
		}
	}
	return verdict{}
}

// exitOf returns the status of a failed container whose exit code matches the rule. Init containers are checked last.
func exitOf(s *corev1.PodStatus, rule *batchv1.PodFailurePolicyOnExitCodesRequirement) *corev1.ContainerStatus {
	for _, list := range [][]corev1.ContainerStatus{s.ContainerStatuses, s.InitContainerStatuses} {
		for i := range list {
			c := &list[i]
			if c.State.Terminated == nil || c.State.Terminated.ExitCode == 0 ||
				(rule.ContainerName != nil && *rule.ContainerName != c.Name) {
				continue
			}
			listed := slices.Contains(rule.Values, c.State.Terminated.ExitCode)
			if listed == (rule.Operator == batchv1.PodFailurePolicyOnExitCodesOpIn) {
				return c
			}
		}
	}
	return nil
}

func conditionOf(s *corev1.PodStatus, patterns []batchv1.PodFailurePolicyOnPodConditionsPattern) *corev1.PodCondition {
	for i := range s.Conditions {
		c := &s.Conditions[i]
		for _, pattern := range patterns {
			if c.Type == pattern.Type && c.Status == pattern.Status {
				return c
			}
		}
	}
	return nil
}

// successRule returns the message of the first rule of a successPolicy that the succeeded indexes satisfy.
func successRule(policy *batchv1.SuccessPolicy, completions int, succeeded indexes) (string, bool) {
	if policy == nil || len(succeeded) == 0 {
		return "", false
	}
	for i, rule := range policy.Rules {
		count := succeeded.total()
		met := false
		if rule.SucceededIndexes != nil {
			required := parseIndexes(*rule.SucceededIndexes, completions)
			if len(required) == 0 {
				continue
			}
			count = required.common(succeeded)
			met = count == required.total()
		}
		countReached := rule.SucceededCount != nil && count >= int(*rule.SucceededCount)
		if met || countReached {
			return fmt.Sprintf("Matched rules at index %d", i), true
		}
	}
	return "", false
}
