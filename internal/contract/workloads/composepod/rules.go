package composepod

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	// RulesSupportAnnotation of a Node has the version of an agent that applies Compose's rules: it forwards all ports of a Service,
	// leaves a finished container alone, keeps a container's files, and sets its limits. See nodesupport.Lacks.
	RulesSupportAnnotation = "holt.dev/compose-rules-support"

	// SkipPauseAnnotation marks a pod that is stopped without a replacement, so its preStop sleep would only delay the stop. Its
	// value is "true".
	SkipPauseAnnotation = "holt.dev/skip-pause"

	// FinishedCondition is true on a Deployment whose pods have all exited with 0 by themselves. The Deployment then starts no pods
	// until its template changes, although spec.replicas stays as it is. The finished pods remain for their logs.
	FinishedCondition appsv1.DeploymentConditionType = "Finished"
)

// HasFinished reports whether a Deployment's present template has run to its end.
func HasFinished(d *appsv1.Deployment) bool {
	for _, c := range d.Status.Conditions {
		if c.Type == FinishedCondition {
			return c.Status == corev1.ConditionTrue && d.Status.ObservedGeneration >= d.Generation
		}
	}
	return false
}
