package silence

import (
	"context"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// A round sends a probe every probeInterval until one is answered. It has enough of them to outlast packet loss. The round
	// of a lost node is shorter, because clients have been waiting for some seconds by then.
	probeInterval   = 100 * time.Millisecond
	probesOfSuspect = 10
	probesWhileLost = 7
	// minSilence is how long the probes of a round must go unanswered before the node counts as silent.
	minSilence = 400 * time.Millisecond
	// maxSuspectRounds ends the silence of a node that the cluster does not consider lost, because a firewall may be dropping only
	// the probes. If the node is really gone, the next client that tries it starts the probes again.
	maxSuspectRounds = 10

	// These are the pauses between rounds.
	pauseWhileLost = 2 * time.Second
	pauseWhileDead = 30 * time.Second
	pauseOfSuspect = 200 * time.Millisecond

	// roundTripStep is the precision of State.RoundTrip. It is coarse, so that jitter does not change the state.
	roundTripStep = 50 * time.Millisecond
)

// watcher probes one node. It belongs to one goroutine.
type watcher struct {
	probe     func(context.Context) bool
	update    func(change func(*State))
	roundTrip time.Duration // as in State
}

// watchSuspect probes a node that a proxy has reported, until it answers.
func (w *watcher) watchSuspect(ctx context.Context) {
	for range maxSuspectRounds {
		if w.check(ctx, probesOfSuspect) {
			sleep.For(ctx, pauseOfSuspect) // further reports are ignored meanwhile
			return
		}
	}
	w.update((*State).endSilence)
}

func (s *State) endSilence() {
	s.Silent = false
	s.Unreachable = false
}

// watchLost finds out whether a lost node is dead, or has only lost its agent or its servers. It runs until ctx is done.
func (w *watcher) watchLost(ctx context.Context) {
	for ctx.Err() == nil {
		pause := pauseWhileLost
		if !w.check(ctx, probesWhileLost) {
			pause = pauseWhileDead
		}
		sleep.For(ctx, pause)
	}
}

// check reports whether the node answers, and records the result.
func (w *watcher) check(ctx context.Context, count int) bool {
	roundTrip, answered := w.round(ctx, count)
	if !answered {
		w.update(func(s *State) { s.Unreachable = true })
		return false
	}
	w.update((*State).endSilence)
	if isDistant(roundTrip) { // measure again, because either machine may only have stalled for a moment
		if second, answered := w.round(ctx, count); answered {
			roundTrip = min(roundTrip, second)
		}
	}
	w.roundTrip = 0
	if isDistant(roundTrip) {
		w.roundTrip = roundTrip.Round(roundTripStep)
	}
	w.update(func(s *State) {
		s.Silent = false
		s.RoundTrip = w.roundTrip
	})
	return true
}

func isDistant(roundTrip time.Duration) bool { return 2*roundTrip > minAnswerDelay }

// round sends up to count probes until one is answered, and marks the node as silent if that takes too long. It counts
// intervals instead of reading the clock, so that a stall of this process does not use up the node's time.
func (w *watcher) round(ctx context.Context, count int) (roundTrip time.Duration, answered bool) {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan time.Duration, count)
	silentAfter := max(minSilence, State{RoundTrip: w.roundTrip}.AnswerDelay())
	sendFor := time.Duration(count) * probeInterval
	for waited := time.Duration(0); waited < sendFor+w.roundTrip && ctx.Err() == nil; waited += probeInterval {
		if waited >= silentAfter {
			w.update(func(s *State) { s.Silent = true })
		}
		if waited < sendFor {
			probes.Go(func() {
				sent := time.Now()
				if w.probe(ctx) {
					answers <- time.Since(sent)
				}
			})
		}
		select {
		case roundTrip := <-answers:
			return roundTrip, true
		case <-time.After(probeInterval):
		case <-ctx.Done():
		}
	}
	return 0, false
}
