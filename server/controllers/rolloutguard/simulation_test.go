package rolloutguard

import (
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

func pick[T any](w *world, choices ...T) T { return choices[w.random.IntN(len(choices))] }

// newEventfulWorld returns a random site with 1% of background errors, in which up to three things happen during the trial.
func newEventfulWorld(seed uint64) *world {
	w := newWorld(seed)
	w.backgroundErrors = 0.01
	w.visitorsPerSecond = pick(w, 0, 0.05, 0.5, 3, 20, 100)
	w.paths = pick(w, []string{"/"}, []string{"/", "/api", "/admin"})
	w.hasAffinity = w.random.IntN(5) == 0
	w.deployment.Annotations[guard.Annotation] = pick(w, guard.Automatic, guard.Automatic, "true", "10s")
	w.scale(pick(w, 1, 2, 3, 10))
	if w.random.IntN(5) == 0 { // the app was asleep, so its old pods have only just started
		w.older = startsWith(nodestats.ConnectionRefused, pick(w, time.Second, 20*time.Second), w.older)
	}
	for range w.random.IntN(4) {
		w.after(time.Duration(w.random.Int64N(int64(4*time.Second))), pick(w,
			func() { w.scale(1 + w.random.IntN(8)) },
			func() { loseOldPods(w) },
			func() { scaleToZeroAndBack(w) },
			w.loseNewPod,
			w.changeLeader,
		))
	}
	return w
}

func loseOldPods(w *world) {
	replicas := max(1, len(w.oldPods))
	w.scale(w.random.IntN(replicas))
	w.after(pick(w, time.Second, 20*time.Second), func() { w.scale(replicas) })
}

func scaleToZeroAndBack(w *world) {
	resize := func(replicas int32) {
		w.set = w.set.DeepCopy()
		w.set.Spec.Replicas = &replicas
	}
	resize(0)
	w.scale(0)
	w.pod = member{}
	w.after(6*time.Second, func() {
		resize(1)
		w.scale(2)
		w.pod = w.startPod()
	})
}

// startSlowly lets some releases be ready before they listen.
func startSlowly(w *world) {
	w.newer = startsWith(nodestats.ConnectionRefused, pick(w, 0, 0, 700*time.Millisecond, 8*time.Second), w.newer)
}

func TestNoReleaseThatFailsEveryRequestPasses(t *testing.T) {
	for seed := range uint64(1500) {
		w := newEventfulWorld(seed)
		outcome := pick(w, "500", "503", "400", nodestats.NotFound, nodestats.BrokenBody, nodestats.GRPCFailed, nodestats.BadResponse, hangs)
		w.newer = always(outcome)
		if seed%100 == 0 {
			w.newer = always(nodestats.ConnectionRefused)
		}
		startSlowly(w)
		if v := w.run(); v.state != guard.Rejected {
			t.Errorf("seed %d, %s: %q after %s: %s", seed, outcome, v.state, w.elapsed, v.evidence)
		}
	}
}

// Without Holt's own requests, a trial knows only what visitors have seen.
func TestNoReleaseThatHasFailedAllItsVisitorsPasses(t *testing.T) {
	for seed := range uint64(600) {
		w := newEventfulWorld(seed)
		w.turnChecksOff()
		w.newer = always("500")
		w.after(step, func() {
			if w.pod.isReady() && len(w.silent) == 0 {
				w.visit(w.pod)
			}
		})
		hasFailed := false
		for second := range 60 {
			w.after(time.Duration(second)*time.Second, func() { hasFailed = hasFailed || w.evidence.visitors.sum().New.Failed > 0 })
		}
		v := w.run()
		oldFailToo := v.state == guard.Undecided && (w.evidence.oldFailVisitors() || w.evidence.oldAreDown())
		if hasFailed && v.state != guard.Rejected && !oldFailToo {
			t.Errorf("seed %d: %q after %s: %s", seed, v.state, w.elapsed, v.evidence)
		}
	}
}

func TestHealthyReleasesAreHardlyEverRejected(t *testing.T) {
	const releases = 1000
	var tried, rejected int
	for name, change := range map[string]func(*world){
		"no change":   func(*world) {},
		"a new login": func(w *world) { w.newer = always(pick(w, nodestats.Unauthorized, "403", served)) }, // a redirect counts as served
		"new hashed assets": func(w *world) {
			w.newer = at("", startsWith(nodestats.NotFound, 2*time.Second, sometimes(0.8, nodestats.NotFound)), w.newer)
		},
		"an outage of both versions": func(w *world) {
			w.after(time.Second, func() { w.hasOutage = true })
			w.after(pick(w, 2*time.Second, 12*time.Second), func() { w.hasOutage = false })
		},
		"no requests of Holt's own": func(w *world) {
			w.turnChecksOff()
			w.hasAffinity = w.hasAffinity && guard.IsAutomatic(w.deployment.Annotations)
		},
	} {
		for seed := range uint64(releases) {
			w := newEventfulWorld(seed)
			tried++
			change(w)
			startSlowly(w)
			switch v := w.run(); v.state {
			case "":
				t.Errorf("%s, seed %d: the trial never ended", name, seed)
			case guard.Rejected:
				t.Logf("%s, seed %d: %s", name, seed, v.evidence)
				rejected++
			}
		}
	}
	if rejected*1000 >= tried {
		t.Errorf("%d of %d healthy releases were rejected", rejected, tried)
	}
}
