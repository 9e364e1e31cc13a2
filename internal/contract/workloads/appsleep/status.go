package appsleep

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// Condition is true from the moment at which a workload begins to fall asleep until it is woken. Its reason is the Phase.
	Condition = "holt.dev/Asleep"
	// WakeCondition describes the last wake.
	WakeCondition = "holt.dev/Woken"
	// wokenTooSlowly is the reason of a WakeCondition whose wake took longer than MaxWait.
	wokenTooSlowly = "WokenTooSlowly"
)

// Phase says where a workload is in its cycle of sleeping and waking. It is empty for a workload that does not sleep.
type Phase string

// The phases.
const (
	Awake Phase = "Awake"
	// FallingAsleep means that the proxies hold new clients, while the pods keep running until all nodes have confirmed that.
	FallingAsleep Phase = "FallingAsleep"
	// Asleep means that the workload runs no pods.
	Asleep Phase = "Asleep"
	// Waking lasts until the first new pod is ready.
	Waking Phase = "Waking"
	// CannotSleep means that sleep is requested, but would lose clients.
	CannotSleep Phase = "CannotSleep"
)

// HoldsClients reports whether new clients must wait for a wake.
func (p Phase) HoldsClients() bool { return p == FallingAsleep || p == Asleep }

// Status is the content of a workload's Condition and WakeCondition.
type Status struct {
	Phase Phase
	// Since is when the workload last began to fall asleep, or last stopped doing so.
	Since time.Time
	// Detail explains the phase, in a sentence without its capital and its period.
	Detail string
	// LastWake says what woke the workload at WokenAt, and how long that took. Both are zero before the first wake.
	LastWake string
	WokenAt  time.Time
	// WakeWasTooSlow is set if the last wake took longer than MaxWait.
	WakeWasTooSlow bool
}

// StatusOf returns the status of a Deployment or a StatefulSet, and the zero Status for any other object.
func StatusOf(workload any) (s Status) {
	switch w := workload.(type) {
	case *appsv1.Deployment:
		for _, c := range w.Status.Conditions {
			s.read(string(c.Type), c.Reason, c.Message, c.LastTransitionTime)
		}
	case *appsv1.StatefulSet:
		for _, c := range w.Status.Conditions {
			s.read(string(c.Type), c.Reason, c.Message, c.LastTransitionTime)
		}
	}
	return s
}

// IsAsleep reports whether a workload runs no pods because it sleeps.
func IsAsleep(workload any) bool { return StatusOf(workload).Phase == Asleep }

func (s *Status) read(conditionType, reason, message string, at metav1.Time) {
	switch conditionType {
	case Condition:
		s.Phase = Phase(reason)
		s.Detail = message
		s.Since = at.Time
	case WakeCondition:
		s.LastWake = message
		s.WokenAt = at.Time
		s.WakeWasTooSlow = reason == wokenTooSlowly
	}
}

// SetStatus replaces the conditions of a Deployment or a StatefulSet. A Status without a phase removes them.
func SetStatus(workload any, s Status) {
	switch w := workload.(type) {
	case *appsv1.Deployment:
		w.Status.Conditions = slices.DeleteFunc(w.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return isOurs(string(c.Type)) })
		for _, c := range s.conditions() {
			w.Status.Conditions = append(w.Status.Conditions, appsv1.DeploymentCondition{Type: appsv1.DeploymentConditionType(c.Type),
				Status: corev1.ConditionStatus(c.Status), Reason: c.Reason, Message: c.Message,
				LastTransitionTime: c.LastTransitionTime, LastUpdateTime: c.LastTransitionTime})
		}
	case *appsv1.StatefulSet:
		w.Status.Conditions = slices.DeleteFunc(w.Status.Conditions, func(c appsv1.StatefulSetCondition) bool { return isOurs(string(c.Type)) })
		for _, c := range s.conditions() {
			w.Status.Conditions = append(w.Status.Conditions, appsv1.StatefulSetCondition{Type: appsv1.StatefulSetConditionType(c.Type),
				Status: corev1.ConditionStatus(c.Status), Reason: c.Reason, Message: c.Message, LastTransitionTime: c.LastTransitionTime})
		}
	}
}

func isOurs(conditionType string) bool {
	return conditionType == Condition || conditionType == WakeCondition
}

func (s Status) conditions() []metav1.Condition {
	if s.Phase == "" {
		return nil
	}
	asleep := metav1.Condition{Type: Condition, Status: metav1.ConditionFalse, Reason: string(s.Phase), Message: s.Detail,
		LastTransitionTime: metav1.NewTime(s.Since.Truncate(time.Second))}
	if s.Phase.HoldsClients() {
		asleep.Status = metav1.ConditionTrue
	}
	if s.LastWake == "" {
		return []metav1.Condition{asleep}
	}
	woken := metav1.Condition{Type: WakeCondition, Status: metav1.ConditionTrue, Reason: "Woken", Message: s.LastWake,
		LastTransitionTime: metav1.NewTime(s.WokenAt.Truncate(time.Second))}
	if s.WakeWasTooSlow {
		woken.Reason = wokenTooSlowly
	}
	return []metav1.Condition{asleep, woken}
}
