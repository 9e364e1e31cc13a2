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
	// Check takes one look, and applies the probe's timeout.
	Check func(ctx context.Context) (Outcome, error)
	// Report is told each new state.
	Report func(State)
	// Event is told what people should know.
	Event func(reason, message string)
}

// retries of a look that could not be taken.
const retries = 3

// secondLook is the pause after a readiness probe's first look, if that fails. The first look comes before most programs
// listen. The kubelet's comes about a second later, so a quick program is ready there without waiting for a whole period.
const secondLook = time.Second

// The reasons of events, as the kubelet's.
const (
	reasonUnhealthy = "Unhealthy"
	reasonWarning   = "ProbeWarning"
)

// Watch looks until ctx ends or the probe is over.
func Watch(ctx context.Context, task Task) {
	tracker := NewTracker(task.Kind, task.Spec, task.Before)
	if tracker.Over() {
		return
	}
	timer := time.NewTimer(time.Until(task.Started.Add(FirstDelay(task.Spec))))
	defer timer.Stop()
	// The kubelet's first look is at the end of the first period. An earlier failure must not bring a restart nearer.
	counts := task.Started.Add(Period(task.Spec))
	for first := true; ; first = false {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		timer.Reset(Period(task.Spec))
		early := time.Now().Before(counts)
		outcome, err := look(ctx, task)
		if ctx.Err() != nil {
			return
		}
		switch failed := err != nil || outcome.Result == Failure; {
		case failed && task.Kind != Readiness && early:
			timer.Reset(time.Until(counts))
			continue
		case failed && task.Kind == Readiness && first && task.Before == Undecided:
			timer.Reset(secondLook)
		}
		tell(task, outcome, err)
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

// look takes one look, and a few more at once if it could not be taken.
func look(ctx context.Context, task Task) (outcome Outcome, err error) {
	for range retries {
		outcome, err = task.Check(ctx)
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return outcome, err
}

func tell(task Task, outcome Outcome, err error) {
	switch {
	case err != nil:
		task.Event(reasonUnhealthy, fmt.Sprintf("%s probe errored and resulted in unknown state: %s", task.Kind, err))
	case outcome.Result == Warning:
		task.Event(reasonWarning, fmt.Sprintf("%s probe warning: %s", task.Kind, outcome.Output))
	case outcome.Result == Failure:
		task.Event(reasonUnhealthy, fmt.Sprintf("%s probe failed: %s", task.Kind, outcome.Output))
	}
}
