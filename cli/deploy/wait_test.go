package deploy

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/cli/apply"
)

func TestWhenAWaitEnds(t *testing.T) {
	type life func(second int) observation
	until := func(end int, before observation) life {
		return func(s int) observation {
			if s < end {
				return before
			}
			return observation{ready: true}
		}
	}
	const never = 1000
	crashes := observation{faulty: true, restarts: 1}
	probes := observation{faulty: true, grace: time.Minute}
	for name, c := range map[string]struct {
		lives           []life
		second, pending int
	}{
		"a failed Job":                   {[]life{until(never, observation{failed: true})}, 0, 1},
		"a crash":                        {[]life{until(never, crashes)}, 30, 1},
		"a crash that passes":            {[]life{until(20, crashes)}, 20, 0},
		"a slow pull":                    {[]life{until(never, observation{})}, 600, 1},
		"a probe that fails":             {[]life{until(never, probes)}, 90, 1},
		"a crash until a database runs":  {[]life{until(150, crashes), until(80, observation{})}, 150, 0},
		"a crash although it runs":       {[]life{until(never, crashes), until(10, probes)}, 50, 1},
		"faults of old pods":             {[]life{func(s int) observation { return observation{faulty: s < 100, ready: s >= 100, updated: int64(s / 20)} }}, 100, 0},
		"ready for a moment":             {[]life{func(s int) observation { return observation{ready: s%10 == 0, faulty: s%10 > 0, steady: steady} }}, 31, 1},
		"restarts between two questions": {[]life{func(s int) observation { return observation{ready: true, restarts: int32(min(s, 10)), steady: steady} }}, 12, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var objects []object
			lives := map[object]life{}
			began := time.Now()
			for _, l := range c.lives {
				u := newObject(apply.Deployment, "a", "b")
				objects = append(objects, u)
				lives[u] = l
			}
			second := func() int { return int(time.Since(began).Seconds()) }
			r := watcher{Options: Options{Out: io.Discard, Timeout: 10 * time.Minute, Patience: 30 * time.Second}, state: func() state { return state{} }}
			observe := func(_ context.Context, _ state, u object) (observation, error) { return lives[u](second()), nil }
			pending, err := r.await(t.Context(), objects, observe)
			if err != nil || len(pending) != c.pending || second() < c.second-2 || second() > c.second+4 {
				t.Errorf("%s: %d objects are pending after %d s (%v); want %d after %d s", name, len(pending), second(), err, c.pending, c.second)
			}
		})
	}
}

func TestAWorkloadThatIsStillStartingIsNotBlamed(t *testing.T) {
	observed := func(name string, o observation) *waiter {
		w := &waiter{object: newObject(apply.Deployment, "a", name)}
		w.update(o)
		return w
	}
	failed := observed("failed", observation{failed: true})
	crashing := observed("crashing", observation{faulty: true, restarts: 1})
	starting := observed("starting", observation{})
	recovered := observed("recovered", observation{faulty: true})
	recovered.update(observation{})
	if got := names(culprits([]*waiter{failed, crashing, starting, recovered})); got != "deployment/failed, deployment/crashing" {
		t.Errorf("after a failure, the culprits are %s", got)
	}
	if got := names(culprits([]*waiter{starting})); got != "deployment/starting" {
		t.Errorf("after the timeout, the culprits are %s", got)
	}
}

func TestWhichFailuresCondemnTheRelease(t *testing.T) {
	for name, c := range map[string]struct {
		observation
		want bool
	}{
		"a verdict":                       {observation{failed: true, faulty: true, isRejected: true}, true},
		"a missing image on trial":        {observation{faulty: true, isReplacing: true}, true},
		"a crash after the trial":         {observation{faulty: true, restarts: 1, evidence: "it was ready"}, true},
		"a crash without a trial":         {observation{faulty: true, restarts: 2}, false},
		"another fault after the trial":   {observation{faulty: true, evidence: "it was ready"}, false},
		"a pause by hand on trial":        {observation{failed: true, faulty: true, isReplacing: true}, false},
		"a probe within its time":         {observation{faulty: true, grace: time.Minute, isReplacing: true}, false},
		"a slow pull on trial":            {observation{isReplacing: true}, false},
		"a missing image without a trial": {observation{faulty: true}, false},
	} {
		w := &waiter{}
		w.update(c.observation)
		if got := w.condemnsRelease(); got != c.want {
			t.Errorf("%s condemns the release: %t, want %t", name, got, c.want)
		}
	}
}
