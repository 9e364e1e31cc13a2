package guard

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	// Annotation says for how long a Deployment's new pod is watched.
	Annotation = "holt.dev/guard"
	// Automatic is the value of Annotation that holt deploy sets by default. Such a trial ends as soon as the evidence is enough,
	// and is skipped if the cluster has no room for its pod.
	Automatic = "auto"
	// ChecksAnnotation of a Deployment turns off Holt's own requests to its pods, if it is "false".
	ChecksAnnotation = "holt.dev/guard-requests"
	// DefaultWindow applies to any value of Annotation that is neither a positive duration nor "false", so that a typo does not
	// turn the guard off.
	DefaultWindow = time.Minute

	// These are set on a ReplicaSet. The evidence explains the state, and the pod is the one that was tried.
	StateAnnotation    = "holt.dev/guard-state"
	EvidenceAnnotation = "holt.dev/guard-evidence"
	PodAnnotation      = "holt.dev/guard-pod"
	// FailedRequestsAnnotation is on a ReplicaSet that was rejected because of its requests. It stays during later trials, which
	// therefore cannot pass without traffic.
	FailedRequestsAnnotation = "holt.dev/guard-failed-requests"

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
	// Undecided lets the rollout continue, although the new pod has not worked, because the old ones have not either.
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

// Window returns how long the new pod is watched, and whether the annotation is valid.
func Window(annotations map[string]string) (window time.Duration, valid bool) {
	window, err := time.ParseDuration(annotations[Annotation])
	if err != nil || window <= 0 {
		return DefaultWindow, annotations[Annotation] == "true"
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
