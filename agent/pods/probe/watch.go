package probe

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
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
	// Report is called with each new state.
	Report func(State)
	// Event records an Event about a failure or a warning.
	Event func(reason, message string)
}

// maxTries is how often a check that cannot be run is attempted.
const maxTries = 3

// firstRetryDelay is the delay after a readiness probe's first check, if that fails. The first check comes before most
// programs listen. The kubelet's comes about a second later, so there a quick program is ready without waiting for a whole
// period.
const firstRetryDelay = time.Second

// The reasons of events, as the kubelet's.
const (
	reasonUnhealthy = "Unhealthy"
	reasonWarning   = "ProbeWarning"
)

// Watch runs the probe periodically, until ctx ends or the probe's state is final.
func Watch(ctx context.Context, task Task) {
	tracker := NewTracker(task.Kind, task.Spec, task.Before)
	if tracker.Over() {
		return
	}
	timer := time.NewTimer(time.Until(task.Started.Add(FirstDelay(task.Spec))))
	defer timer.Stop()
	// The kubelet's first check is at the end of the first period, so an earlier failure must not count toward a restart.
	failuresCountFrom := task.Started.Add(Period(task.Spec))
	for first := true; ; first = false {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		timer.Reset(Period(task.Spec))
		early := time.Now().Before(failuresCountFrom)
		// An error means that the probe could not be run. It is reported in an Event, but does not change the state.
		outcome, err := checkWithRetries(ctx, task)
		if ctx.Err() != nil {
			return
		}
		failed := err != nil || outcome.Result == Failure
		switch {
		case failed && task.Kind != Readiness && early:
			timer.Reset(time.Until(failuresCountFrom))
			continue
		case failed && task.Kind == Readiness && first && task.Before == Undecided:
			timer.Reset(firstRetryDelay)
		}
		recordEvent(task, outcome, err)
		if err != nil {
			continue
		}
		if tracker.Take(outcome.Result != Failure) {
			task.Report(tracker.State())
		}
		if tracker.Over() {
			return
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
