package probe_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/probe"
)

var (
	good = probe.Outcome{Result: probe.Success}
	bad  = probe.Outcome{Result: probe.Failure, Output: "no"}
	odd  = probe.Outcome{Result: probe.Warning, Output: "elsewhere"}
)

// heard is what a watch said, and when (seconds after the container's start).
type heard struct {
	looks  []int
	states map[int]probe.State
	events []string
}

// watch runs a task in virtual time for a while; look gives the outcome of the nth look.
func watch(t *testing.T, kind probe.Kind, spec corev1.Probe, look func(n int) (probe.Outcome, error)) heard {
	t.Helper()
	out := heard{states: map[int]probe.State{}}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		now := func() int { return int(time.Since(began) / time.Second) }
		ctx, cancel := context.WithTimeout(t.Context(), 29*time.Second+time.Second/2)
		defer cancel()
		probe.Watch(ctx, probe.Task{
			Kind: kind, Spec: &spec, Started: began,
			Check: func(context.Context) (probe.Outcome, error) {
				out.looks = append(out.looks, now())
				return look(len(out.looks) - 1)
			},
			Report: func(v probe.State) { out.states[now()] = v },
			Event:  func(reason, message string) { out.events = append(out.events, reason+": "+message) },
		})
	})
	return out
}

func always(o probe.Outcome) func(int) (probe.Outcome, error) {
	return func(int) (probe.Outcome, error) { return o, nil }
}

func TestALivenessProbeEndsWithItsFailure(t *testing.T) {
	got := watch(t, probe.Liveness, corev1.Probe{InitialDelaySeconds: 5, PeriodSeconds: 2, FailureThreshold: 3}, always(bad))
	if !slices.Equal(got.looks, []int{5, 7, 9}) || len(got.states) != 1 || got.states[9] != probe.Failed {
		t.Errorf("%+v", got)
	}
	if len(got.events) != 3 || got.events[0] != "Unhealthy: Liveness probe failed: no" {
		t.Errorf("events %q", got.events)
	}
}

func TestAStartupProbeEndsWithItsFirstState(t *testing.T) {
	late := func(n int) (probe.Outcome, error) {
		if n < 4 {
			return bad, nil
		}
		return good, nil
	}
	got := watch(t, probe.Startup, corev1.Probe{PeriodSeconds: 1, FailureThreshold: 5}, late)
	if !slices.Equal(got.looks, []int{0, 1, 2, 3, 4}) || got.states[4] != probe.Passed {
		t.Errorf("%+v", got)
	}
	got = watch(t, probe.Startup, corev1.Probe{PeriodSeconds: 1, FailureThreshold: 3}, late)
	if len(got.looks) != 4 || got.states[3] != probe.Failed {
		t.Errorf("%+v", got)
	}
}

// Kubernetes promises a program failureThreshold times periodSeconds for its start.
func TestAFailureInTheFirstPeriodDoesNotCount(t *testing.T) {
	for _, kind := range []probe.Kind{probe.Startup, probe.Liveness} {
		for _, delay := range []int32{0, 3} {
			got := watch(t, kind, corev1.Probe{InitialDelaySeconds: delay, PeriodSeconds: 10, FailureThreshold: 2}, always(bad))
			if !slices.Equal(got.looks, []int{int(delay), 10, 20}) || got.states[20] != probe.Failed || len(got.events) != 2 {
				t.Errorf("%s after %d s: %+v", kind, delay, got)
			}
		}
	}
	if got := watch(t, probe.Startup, corev1.Probe{PeriodSeconds: 10}, always(good)); got.states[0] != probe.Passed {
		t.Errorf("a success has to wait: %+v", got)
	}
}

func TestAReadinessProbeRepeatsItsFirstLookSoon(t *testing.T) {
	got := watch(t, probe.Readiness, corev1.Probe{PeriodSeconds: 10}, always(bad))
	if !slices.Equal(got.looks, []int{0, 1, 11, 21}) {
		t.Errorf("%+v", got)
	}
	got = watch(t, probe.Readiness, corev1.Probe{PeriodSeconds: 10}, always(good))
	if !slices.Equal(got.looks, []int{0, 10, 20}) {
		t.Errorf("%+v", got)
	}
}

func TestAReadinessProbeGoesOn(t *testing.T) {
	got := watch(t, probe.Readiness, corev1.Probe{PeriodSeconds: 1, FailureThreshold: 2, SuccessThreshold: 3}, func(n int) (probe.Outcome, error) {
		switch {
		case n < 2 || n >= 10 && n < 12: // one failure in between does not count
			return bad, nil
		case n == 15:
			return bad, nil
		case n == 5:
			return odd, nil
		}
		return good, nil
	})
	want := map[int]probe.State{1: probe.Failed, 4: probe.Passed, 11: probe.Failed, 14: probe.Passed}
	for at, v := range want {
		if got.states[at] != v {
			t.Errorf("at %d: %v, want %v", at, got.states[at], v)
		}
	}
	if len(got.states) != len(want) || len(got.looks) != 30 {
		t.Errorf("%+v", got)
	}
	if !slices.Contains(got.events, "ProbeWarning: Readiness probe warning: elsewhere") {
		t.Errorf("events %q", got.events)
	}
}

func TestWhatCannotBeLookedAtIsThrownAway(t *testing.T) {
	got := watch(t, probe.Liveness, corev1.Probe{PeriodSeconds: 1, FailureThreshold: 2}, func(n int) (probe.Outcome, error) {
		if n < 9 {
			return probe.Outcome{}, errors.New("no such port")
		}
		return bad, nil
	})
	// Each of the first three looks is tried three times.
	if got.states[4] != probe.Failed || len(got.states) != 1 ||
		got.events[0] != "Unhealthy: Liveness probe errored and resulted in unknown state: no such port" {
		t.Errorf("%+v", got)
	}
}

func TestAStateOfAnEarlierAgentStands(t *testing.T) {
	spec := &corev1.Probe{FailureThreshold: 2}
	tracker := probe.NewTracker(probe.Readiness, spec, probe.Passed)
	if tracker.Take(true) || tracker.State() != probe.Passed || tracker.Take(false) {
		t.Error("the state changed too early")
	}
	if !tracker.Take(false) || tracker.State() != probe.Failed || tracker.Over() {
		t.Error("two failures did not count")
	}
	if !probe.NewTracker(probe.Startup, spec, probe.Passed).Over() {
		t.Error("a startup probe that has passed is not over")
	}
}
