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
	looks  []int // the checks that count
	states map[int]probe.State
	events []string
	checks []time.Duration // all checks, including the extra ones
}

// watch runs a task in virtual time for half a minute; look gives the outcome of a check in the nth second.
func watch(t *testing.T, kind probe.Kind, spec corev1.Probe, look func(n int) (probe.Outcome, error)) heard {
	t.Helper()
	return watchFor(t, 29*time.Second+time.Second/2, kind, spec, func(age time.Duration) (probe.Outcome, error) {
		return look(int(age / time.Second))
	})
}

func watchFor(t *testing.T, limit time.Duration, kind probe.Kind, spec corev1.Probe, look func(age time.Duration) (probe.Outcome, error)) heard {
	t.Helper()
	out := heard{states: map[int]probe.State{}}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		now := func() int { return int(time.Since(began) / time.Second) }
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		probe.Watch(ctx, probe.Task{
			Kind: kind, Spec: &spec, Started: began,
			Check: func(context.Context) (probe.Outcome, error) {
				out.checks = append(out.checks, time.Since(began))
				return look(time.Since(began))
			},
			Count:  func(probe.Outcome, error) { out.looks = append(out.looks, now()) },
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
	if !slices.Equal(got.looks, []int{1, 2, 3, 4}) || got.states[4] != probe.Passed {
		t.Errorf("%+v", got)
	}
	got = watch(t, probe.Startup, corev1.Probe{PeriodSeconds: 1, FailureThreshold: 3}, late)
	if len(got.looks) != 3 || got.states[3] != probe.Failed {
		t.Errorf("%+v", got)
	}
}

// Kubernetes promises a program failureThreshold times periodSeconds for its start.
func TestAFailureInTheFirstPeriodDoesNotCount(t *testing.T) {
	for _, kind := range []probe.Kind{probe.Startup, probe.Liveness} {
		for _, delay := range []int32{0, 3} {
			got := watch(t, kind, corev1.Probe{InitialDelaySeconds: delay, PeriodSeconds: 10, FailureThreshold: 2}, always(bad))
			if got.checks[0] != time.Duration(delay)*time.Second || !slices.Equal(got.looks, []int{10, 20}) || got.states[20] != probe.Failed || len(got.events) != 2 {
				t.Errorf("%s after %d s: %+v", kind, delay, got)
			}
		}
	}
	if got := watch(t, probe.Startup, corev1.Probe{PeriodSeconds: 10}, always(good)); got.states[0] != probe.Passed {
		t.Errorf("a success has to wait: %+v", got)
	}
}

func TestAReadinessProbeReportsItsFirstFailureAfterASecond(t *testing.T) {
	got := watch(t, probe.Readiness, corev1.Probe{PeriodSeconds: 10}, always(bad))
	if !slices.Equal(got.looks, []int{1, 11, 21}) {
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
		case n < 3 || n >= 10 && n < 12: // one failure in between does not count
			return bad, nil
		case n == 15:
			return bad, nil
		case n == 5:
			return odd, nil
		}
		return good, nil
	})
	want := map[int]probe.State{2: probe.Failed, 5: probe.Passed, 11: probe.Failed, 14: probe.Passed}
	for at, v := range want {
		if got.states[at] != v {
			t.Errorf("at %d: %v, want %v", at, got.states[at], v)
		}
	}
	if len(got.states) != len(want) || len(got.looks) != 29 {
		t.Errorf("%+v", got)
	}
	if !slices.Contains(got.events, "ProbeWarning: Readiness probe warning: elsewhere") {
		t.Errorf("events %q", got.events)
	}
}

func TestWhatCannotBeLookedAtIsThrownAway(t *testing.T) {
	got := watch(t, probe.Liveness, corev1.Probe{PeriodSeconds: 1, FailureThreshold: 2}, func(n int) (probe.Outcome, error) {
		if n < 3 {
			return probe.Outcome{}, errors.New("no such port")
		}
		return bad, nil
	})
	// Each of the first three looks is tried three times.
	if len(got.checks) != 11 || got.states[4] != probe.Failed || len(got.states) != 1 ||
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

func TestAStartIsSeenAtMostAnEighthLate(t *testing.T) {
	for _, kind := range []probe.Kind{probe.Startup, probe.Readiness} {
		for _, start := range []time.Duration{3 * time.Millisecond, 40 * time.Millisecond, 900 * time.Millisecond, 7 * time.Second} {
			var seen time.Duration
			got := watchFor(t, 9*time.Second, kind, corev1.Probe{PeriodSeconds: 10, FailureThreshold: 1}, func(age time.Duration) (probe.Outcome, error) {
				if age < start {
					return bad, nil
				}
				seen = age
				return good, nil
			})
			if seen == 0 || seen > start+max(start/8, 2*time.Millisecond) || got.states[int(seen/time.Second)] != probe.Passed {
				t.Errorf("%s: a start after %s was seen after %s: %v", kind, start, seen, got.states)
			}
			if start < time.Second && (len(got.events) > 0 || len(got.looks) != 1) {
				t.Errorf("%s: the extra checks of a start after %s left %q and were counted at %v", kind, start, got.events, got.looks)
			}
		}
	}
}

func TestExtraChecksCostLittle(t *testing.T) {
	spec := corev1.Probe{InitialDelaySeconds: 2, PeriodSeconds: 10}
	got := watchFor(t, 10*time.Minute, probe.Readiness, spec, func(time.Duration) (probe.Outcome, error) { return bad, nil })
	if extra := len(got.checks) - len(got.looks); extra > 90 || got.checks[0] != 2*time.Second {
		t.Errorf("a slow program got %d extra checks, the first after %s", extra, got.checks[0])
	}
	const duration = 100 * time.Millisecond
	got = watchFor(t, 3*time.Second, probe.Startup, corev1.Probe{PeriodSeconds: 10}, func(time.Duration) (probe.Outcome, error) {
		time.Sleep(duration)
		return bad, nil
	})
	if busy := time.Duration(len(got.checks)) * duration; busy > time.Second {
		t.Errorf("slow checks ran for %s of 3 s", busy)
	}
	got = watch(t, probe.Liveness, corev1.Probe{PeriodSeconds: 10}, always(bad))
	if len(got.checks) != 3 {
		t.Errorf("a liveness probe ran at %v", got.checks)
	}
}
