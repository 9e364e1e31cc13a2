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
	kind  Kind
	spec  *corev1.Probe
	last  State // of the latest outcome alone
	run   int32 // how many times in a row
	state State
}

// NewTracker makes a Tracker that starts in the state that an earlier agent recorded.
func NewTracker(kind Kind, spec *corev1.Probe, before State) *Tracker {
	return &Tracker{kind: kind, spec: spec, state: before}
}

// Take counts an outcome, and tells whether the state has changed.
func (t *Tracker) Take(success bool) bool {
	outcome := Failed
	threshold := orDefault(t.spec.FailureThreshold, 3)
	if success {
		outcome = Passed
		threshold = orDefault(t.spec.SuccessThreshold, 1)
	}
	if t.last != outcome {
		t.last = outcome
		t.run = 0
	}
	t.run++
	if t.run < threshold || t.state == outcome {
		return false
	}
	t.state = outcome
	return true
}

// State returns the current state.
func (t *Tracker) State() State { return t.state }

// Over tells whether no further outcome counts.
func (t *Tracker) Over() bool {
	switch t.kind {
	case Startup:
		return t.state != Undecided
	case Liveness:
		return t.state == Failed
	}
	return false
}

// FirstDelay is how long after the container's start the first look is taken.
func FirstDelay(spec *corev1.Probe) time.Duration {
	return time.Duration(spec.InitialDelaySeconds) * time.Second
}

// Period is the time between the beginnings of two looks.
func Period(spec *corev1.Probe) time.Duration {
	return time.Duration(orDefault(spec.PeriodSeconds, 10)) * time.Second
}

// Timeout bounds one look.
func Timeout(spec *corev1.Probe) time.Duration {
	return time.Duration(orDefault(spec.TimeoutSeconds, 1)) * time.Second
}

// orDefault stands in for the API's defaults, which a static pod has not been through.
func orDefault(value, otherwise int32) int32 {
	if value <= 0 {
		return otherwise
	}
	return value
}
