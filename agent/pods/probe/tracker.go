package probe

import (
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Kind is what a probe is for, as events name it.
type Kind string

// The kinds.
const (
	Startup   Kind = "Startup"
	Liveness  Kind = "Liveness"
	Readiness Kind = "Readiness"
)

// State is what a probe's outcomes amount to so far.
type State int

// The states.
const (
	Undecided State = iota
	Passed
	Failed
)

// Tracker counts the outcomes of one probe of one attempt of a container.
type Tracker struct {
	kind   Kind
	spec   *corev1.Probe
	last   State // the latest outcome
	streak int32 // how many times in a row the latest outcome has occurred
	state  State
}

// NewTracker creates a Tracker that starts in the state that an earlier agent recorded.
func NewTracker(kind Kind, spec *corev1.Probe, before State) *Tracker {
	return &Tracker{kind: kind, spec: spec, state: before}
}

// Take counts an outcome, and reports whether the state has changed.
func (t *Tracker) Take(success bool) bool {
	outcome := Failed
	threshold := orDefault(t.spec.FailureThreshold, 3)
	if success {
		outcome = Passed
		threshold = orDefault(t.spec.SuccessThreshold, 1)
	}
	if t.last != outcome {
		t.last = outcome
		t.streak = 0
	}
	t.streak++
	if t.streak < threshold || t.state == outcome {
		return false
	}
	t.state = outcome
	return true
}

// State returns the current state.
func (t *Tracker) State() State { return t.state }

// Over reports whether the state is final, so that the probe can stop.
func (t *Tracker) Over() bool {
	switch t.kind {
	case Startup:
		return t.state != Undecided
	case Liveness:
		return t.state == Failed
	}
	return false
}

// FirstDelay is how long after the container's start the first check runs.
func FirstDelay(spec *corev1.Probe) time.Duration {
	return time.Duration(spec.InitialDelaySeconds) * time.Second
}

// Period is the time between the starts of two checks.
func Period(spec *corev1.Probe) time.Duration {
	return time.Duration(orDefault(spec.PeriodSeconds, 10)) * time.Second
}

// Timeout returns the timeout of one check.
func Timeout(spec *corev1.Probe) time.Duration {
	return time.Duration(orDefault(spec.TimeoutSeconds, 1)) * time.Second
}

// orDefault applies the API's default to a field that is not set.
func orDefault(value, otherwise int32) int32 {
	if value <= 0 {
		return otherwise
	}
	return value
}
