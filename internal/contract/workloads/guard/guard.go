package guard

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	// Annotation asks for a guard. A duration is the least time for which a Deployment's new pod is watched before it passes.
	Annotation = "holt.dev/guard"
	// Automatic is the value of Annotation that holt deploy sets by default. Such a trial ends as soon as the evidence is enough,
	// and is skipped if the cluster has no room for its pod.
	Automatic = "auto"
	// ChecksAnnotation of a Deployment turns off Holt's own requests to its pods, if it is "false".
	ChecksAnnotation = "holt.dev/guard-requests"
	// DefaultWindow applies to an invalid value of Annotation, so that a typo does not turn the guard off.
	DefaultWindow = time.Minute

	// These are set on a ReplicaSet. The evidence explains the state, and the pod is the one that was tried.
	StateAnnotation    = "holt.dev/guard-state"
	EvidenceAnnotation = "holt.dev/guard-evidence"
	PodAnnotation      = "holt.dev/guard-pod"
	// FailedRequestsAnnotation is on a ReplicaSet whose pod spec was rejected because of its requests. It stays during later
	// trials, which therefore cannot pass unless the pod serves requests.
	FailedRequestsAnnotation = "holt.dev/guard-failed-requests"
	// FailedVisitorsAnnotation is like FailedRequestsAnnotation, for a pod that served Holt's own requests while it failed the
	// visitors'. Only the visitors can prove such a spec.
	FailedVisitorsAnnotation = "holt.dev/guard-failed-visitors"
	// FailedPodAnnotation is like FailedRequestsAnnotation, for a pod that crashed or did not start. It must stay up for longer.
	FailedPodAnnotation = "holt.dev/guard-failed-pod"
	// DoubtAnnotation is on a ReplicaSet while its trial waits because visitors' requests have failed. It tells a new leader,
	// which has no counts, that a quiet site is no reason to pass.
	DoubtAnnotation = "holt.dev/guard-doubt"

	// Condition is on a Deployment while its rollout is held back. Its reason is the State.
	Condition appsv1.DeploymentConditionType = "holt.dev/Guard"
)

// State says how far the trial of a ReplicaSet has come. It is empty if there was no trial.
type State string

// The states of a trial.
const (
	Trying   State = "Trying"
	Passed   State = "Passed"
	Rejected State = "Rejected"
	// Undecided lets the rollout continue, although the new pod has not shown that it works, because there is nothing to compare.
	Undecided State = "Undecided"
	// Skipped lets the rollout continue without a trial, because no node had room for the pod of an Automatic one.
	Skipped State = "Skipped"
)

// StateOf returns the state in a ReplicaSet's annotations.
func StateOf(annotations map[string]string) State { return State(annotations[StateAnnotation]) }

// IsUnproven reports whether a ReplicaSet in this state must not take over from the others.
func (s State) IsUnproven() bool { return s == Trying || s == Rejected }

// HasRejected reports whether a guard keeps the Deployment at its old version.
func HasRejected(d *appsv1.Deployment) bool {
	return slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool {
		return c.Type == Condition && State(c.Reason) == Rejected
	})
}

// IsRequested reports whether a workload's annotations ask for a guard.
func IsRequested(annotations map[string]string) bool {
	value, isSet := annotations[Annotation]
	return isSet && value != "false"
}

// AllowsChecks reports whether a workload's annotations let Holt send its own requests to the pods.
func AllowsChecks(annotations map[string]string) bool {
	return annotations[ChecksAnnotation] != "false"
}

// IsAutomatic reports whether a workload has the guard that holt deploy sets by default.
func IsAutomatic(annotations map[string]string) bool { return annotations[Annotation] == Automatic }

// Window returns the least time for which the user wants the new pod watched, and whether the annotation is valid. The time is
// zero if the trial may end as soon as the evidence is enough.
func Window(annotations map[string]string) (window time.Duration, valid bool) {
	if annotations[Annotation] == "true" || IsAutomatic(annotations) {
		return 0, true
	}
	window, err := time.ParseDuration(annotations[Annotation])
	if err != nil || window <= 0 {
		return DefaultWindow, false
	}
	return window, true
}

// Applies reports whether a Deployment asks for a guard, and lets a new pod start before an old one stops.
func Applies(d *appsv1.Deployment) bool {
	rolling := d.Spec.Strategy.RollingUpdate
	if !IsRequested(d.Annotations) || d.Spec.Strategy.Type != appsv1.RollingUpdateDeploymentStrategyType || rolling == nil {
		return false
	}
	surge, err := intstr.GetScaledValueFromIntOrPercent(rolling.MaxSurge, 1, true)
	return err == nil && surge > 0
}
