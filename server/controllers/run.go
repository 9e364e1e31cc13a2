package controllers

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// minAgainDelay postpones a plan whose Again is already due, so that it cannot keep the loop spinning.
	minAgainDelay = 50 * time.Millisecond
	// conflictsAtOnce is how many conflicts in a row are answered with a new plan at once. A plan that conflicts
	// with every view contradicts itself, and must not keep the leader busy.
	conflictsAtOnce = 5
	// These limit one namespace's share of a step. Once it reaches either limit, its remaining keys wait for the next
	// step, so that other namespaces get a turn.
	maxChangesPerStep  = 2000
	maxPlanTimePerStep = 100 * time.Millisecond
	// minRest is the shortest Rest that is worth a timer.
	minRest = time.Millisecond
	// A loop that watches at least manyResources sleeps for idleDelay after changes that made no key dirty. Otherwise it
	// would wake up for every write, and waking up costs as much as the write.
	manyResources = 20
	idleDelay     = 20 * time.Millisecond
)

// writeBackoff sets the delay before a key is planned again after a failed write.
var writeBackoff = backoff.Policy{First: 100 * time.Millisecond, Max: 30 * time.Second}

// share is what a namespace has used of a step.
type share struct {
	changes int
	time    time.Duration
}

// Writer applies changes in order. Each change succeeds or fails on its own, and Write returns one error per change.
type Writer interface {
	Write(ctx context.Context, source string, changes []Change) []error
}

// Run runs the controller over the store until ctx ends.
func Run(ctx context.Context, c Controller, store *fsm.Store, w Writer, log *slog.Logger) {
	if c.Meter == nil {
		c.Meter = unmetered{}
	}
	l := &loop{Controller: c, store: store, writer: w, log: log.With("controller", c.Name), background: newBackground()}
	defer l.background.wg.Wait()
	defer c.Meter.Due(0) // a server that no longer leads has no queue
	l.sweep()
	for ctx.Err() == nil {
		l.settleAll(ctx, l.background.collect(l.dirty), time.Now())
		l.markChanged()
		if len(l.dirty) == 0 && len(l.Watches) >= manyResources {
			sleep.For(ctx, idleDelay)
		}
		l.step(ctx)
		l.wait(ctx)
	}
}

// dirtyKeys maps each key that must be planned to the time at which it became dirty.
type dirtyKeys map[fsm.Key]time.Time

// add marks a key as dirty. A key that is already dirty keeps its original time.
func (d dirtyKeys) add(k fsm.Key, since time.Time) {
	if _, dirty := d[k]; !dirty {
		d[k] = since
	}
}

// loop is the state of one running controller. One goroutine uses it.
type loop struct {
	Controller
	store  *fsm.Store
	writer Writer
	log    *slog.Logger

	background *background

	watches  map[string]*fsm.Watch // nil where the state was replaced during a sweep
	dirty    dirtyKeys             // to be planned now
	timers   timers                // to be planned later
	failures map[fsm.Key]int       // consecutive failures
	rests    map[fsm.Key]time.Time // the earliest time of a key's next plan
	failed   int                   // plans that the meter has not counted yet
	seen     uint64                // the revision up to which changes have been marked
	woken    <-chan struct{}       // the last result of Wake
}

// sweep marks every key as dirty, and restarts the watches at the current revision.
func (l *loop) sweep() {
	v := l.store.View()
	l.watches = map[string]*fsm.Watch{}
	l.dirty = dirtyKeys{}
	l.timers = timers{}
	l.failures = map[fsm.Key]int{}
	l.rests = map[fsm.Key]time.Time{}
	l.renewWake()
	if l.Begin != nil {
		l.Begin()
	}
	for resource := range l.Watches {
		w, err := l.store.Watch(resource, "", v.Revision())
		if err != nil {
			// The watch stays nil, so the next poll fails and causes another sweep.
			l.log.Warn("the cluster state was replaced while the controller was reading it; starting over", "error", err)
		}
		l.watches[resource] = w
	}
	l.markAll(v)
}

func (l *loop) renewWake() {
	if l.Wake != nil {
		l.woken = l.Wake()
	}
}

func (l *loop) markAll(v fsm.View) {
	for resource, keys := range l.Watches {
		for o := range v.List(resource, "") {
			l.mark(keys(v, o))
		}
	}
}

func (l *loop) mark(keys []fsm.Key) {
	if len(keys) == 0 {
		return
	}
	now := time.Now()
	for _, k := range keys {
		l.dirty.add(k, now)
	}
}

// markChanged marks the keys affected by the changes since its last call. If a watch has failed, it sweeps instead.
func (l *loop) markChanged() {
	l.seen = l.store.View().Revision()
	for resource, keys := range l.Watches {
		events, err := l.poll(resource)
		if err != nil {
			l.sweep()
			return
		}
		v := l.store.View()
		for _, e := range events {
			l.mark(keys(v, e.Object))
			if e.Prev != nil {
				l.mark(keys(v, e.Prev))
			}
		}
	}
	l.mark(l.Inbox.Take())
	select {
	case <-l.woken:
		l.renewWake()
		l.markAll(l.store.View())
	default:
	}
}

func (l *loop) poll(resource string) ([]fsm.Event, error) {
	w := l.watches[resource]
	if w == nil {
		return nil, fsm.ErrCompacted
	}
	return w.Poll()
}

// step plans the keys that are due on one view, up to each namespace's share, and writes the changes in one batch. A plan that
// may wait for a webhook is written in the background.
func (l *loop) step(ctx context.Context) {
	v := l.store.View()
	now := time.Now()
	l.mark(l.timers.due(now))
	l.background.postpone(l.dirty)
	l.postponeResting(now)
	planned := l.dirty
	l.dirty = dirtyKeys{}
	l.Meter.Due(len(planned))

	slow, _ := l.writer.(SlowWriter)
	var plans []Planned
	shares := map[string]share{}
	postponed := 0
	for k, since := range planned {
		used := shares[k.Namespace]
		shareUsedUp := used.changes >= maxChangesPerStep || used.time >= maxPlanTimePerStep
		if k.Namespace != "" && shareUsedUp {
			l.dirty[k] = since
			postponed++
			continue
		}

		began := time.Now()
		l.Meter.Waited(began.Sub(since))
		p := l.Plan(v, k, now)
		shares[k.Namespace] = share{used.changes + len(p.Changes), used.time + time.Since(began)}
		l.timers.set(k, p.again(now))
		if p.Rest >= minRest {
			l.rests[k] = now.Add(p.Rest)
		}
		l.mark(p.Next)

		plan := Planned{k, p}
		if slow != nil && slow.MayWait(p.Changes) {
			l.background.start(k, func() writeResult { return l.write(ctx, []Planned{plan})[0] })
		} else {
			plans = append(plans, plan)
		}
	}

	results := l.write(ctx, plans)
	l.settleAll(ctx, results, now)
	l.Meter.Planned(len(planned)-postponed, l.failed, time.Since(now))
	l.failed = 0
}

// postponeResting moves each dirty key whose Rest has not elapsed to a timer.
func (l *loop) postponeResting(now time.Time) {
	for k, until := range l.rests {
		_, dirty := l.dirty[k]
		if !until.After(now) {
			delete(l.rests, k)
		} else if dirty {
			delete(l.dirty, k)
			l.timers.set(k, until) // this overwrites the key's own timer, but the plan at that time sets it again
		}
	}
}

// write carries out the plans. It uses only the loop's constant fields, so any goroutine may call it. Each result has the
// most serious error of its plan, if any.
func (l *loop) write(ctx context.Context, plans []Planned) []writeResult {
	failed := map[fsm.Key]error{}
	failures := map[fsm.Key]int{}
	CarryOut(ctx, l.writer, l.Name, l.store.View, plans, func(k fsm.Key, err error) {
		failed[k] = moreSerious(failed[k], err)
		failures[k]++
	})
	results := make([]writeResult, len(plans))
	for i, p := range plans {
		results[i] = writeResult{key: p.Key, err: failed[p.Key], progressed: p.writes() > failures[p.Key]}
	}
	return results
}

// settleAll counts the failed plans, and passes each result to settle, which decides whether to retry. It skips settle once
// ctx is canceled.
func (l *loop) settleAll(ctx context.Context, results []writeResult, now time.Time) {
	for _, r := range results {
		if r.progressed {
			delete(l.failures, r.key)
		}
		if r.err != nil {
			l.failed++
		}
		if ctx.Err() == nil {
			l.settle(r.key, r.err, now)
		}
	}
}

// settle handles the result of a key's changes. After a failure, the key is planned again: immediately if the plan was
// based on an outdated view, and otherwise after a delay.
func (l *loop) settle(k fsm.Key, err error, now time.Time) {
	if err == nil {
		delete(l.failures, k)
		return
	}
	l.failures[k]++
	n := l.failures[k]
	if outdated(err) && n <= conflictsAtOnce {
		l.mark([]fsm.Key{k})
		return
	}
	delay := writeBackoff.After(n)
	l.log.Warn("a change failed; will retry", "key", k.String(), "in", delay, "error", err)
	if at, any := l.timers.at[k]; !any || now.Add(delay).Before(at) {
		l.timers.set(k, now.Add(delay))
	}
}

// moreSerious returns the error that decides how a key is retried. Any other error outranks an outdated view.
func moreSerious(a, b error) error {
	if a == nil || (outdated(a) && b != nil) {
		return b
	}
	return a
}

// outdated reports whether a change failed because its plan was made from an old view.
func outdated(err error) bool {
	return errors.Is(err, fsm.ErrConflict) || errors.Is(err, fsm.ErrNotFound) || errors.Is(err, fsm.ErrExists)
}

// wait returns when something may be due.
func (l *loop) wait(ctx context.Context) {
	if len(l.dirty) > 0 {
		return
	}
	var listener sync.WaitGroup
	defer listener.Wait() // runs after cancel, which stops the listener
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if l.woken != nil || l.Inbox != nil || len(l.background.busy) > 0 {
		listener.Go(func() {
			select {
			case <-l.woken:
				cancel()
			case <-l.Inbox.signal():
				cancel()
			case <-l.background.finished:
				cancel()
			case <-ctx.Done():
			}
		})
	}
	until := ctx
	if at, ok := l.timers.next(); ok {
		var stop context.CancelFunc
		until, stop = context.WithDeadline(ctx, at)
		defer stop()
	}
	resources := make([]string, 0, len(l.Watches))
	for r := range l.Watches {
		resources = append(resources, r)
	}
	_ = l.store.WaitChange(until, l.seen, resources...) // the caller checks for every kind of work, whatever ended the wait
}
