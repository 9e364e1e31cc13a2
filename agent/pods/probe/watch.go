package probe

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sleep"
)

// Task is one probe of one attempt of a container.
type Task struct {
	Kind Kind
	Spec *corev1.Probe
	// Started is when the attempt's command began.
	Started time.Time
	// Before is the state that is known already.
	Before State
	// Check runs the probe once, and applies the probe's timeout.
	Check func(ctx context.Context) (Outcome, error)
	// Count is called with the result of each check, except for the extra checks that fail.
	Count func(Outcome, error)
	// Report is called with each new state.
	Report func(State)
	// Event records an Event about a failure or a warning.
	Event func(reason, message string)
}

// maxTries is how often a check that cannot be run is attempted.
const maxTries = 3

// The reasons of events, as the kubelet's.
const (
	reasonUnhealthy = "Unhealthy"
	reasonWarning   = "ProbeWarning"
)

// Watch runs the probe periodically, until ctx ends or the probe's state is final.
func Watch(ctx context.Context, task Task) {
	tracker := NewTracker(task.Kind, task.Spec, task.Before)
	checks := newSchedule(task, time.Now())
	for !tracker.Over() && sleep.For(ctx, time.Until(checks.next)) {
		began := time.Now()
		// An error means that the probe could not be run. It is reported in an Event, but does not change the state.
		outcome, err := checkWithRetries(ctx, task)
		if ctx.Err() != nil {
			return
		}
		succeeded := err == nil && outcome.Result != Failure
		counts := checks.advance(began, time.Now(), succeeded)
		if !counts {
			continue
		}
		task.Count(outcome, err)
		recordEvent(task, outcome, err)
		if err == nil && tracker.Take(succeeded) {
			task.Report(tracker.State())
		}
	}
}

// checkWithRetries runs one check, and repeats it immediately if it could not be run.
func checkWithRetries(ctx context.Context, task Task) (outcome Outcome, err error) {
	for range maxTries {
		outcome, err = task.Check(ctx)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return outcome, err
}

func recordEvent(task Task, outcome Outcome, err error) {
	switch {
	case err != nil:
		task.Event(reasonUnhealthy, fmt.Sprintf("%s probe errored and resulted in unknown state: %s", task.Kind, err))
	case outcome.Result == Warning:
		task.Event(reasonWarning, fmt.Sprintf("%s probe warning: %s", task.Kind, outcome.Output))
	case outcome.Result == Failure:
		task.Event(reasonUnhealthy, fmt.Sprintf("%s probe failed: %s", task.Kind, outcome.Output))
	}
}
