package live

import (
	"context"
	"encoding/json"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/summary"
)

const (
	// tickInterval is how soon a source notices a change that has no event, such as a lost server.
	tickInterval = 100 * time.Millisecond
	// minPassDelay is the shortest delay between two passes, during which events accumulate.
	minPassDelay = 40 * time.Millisecond
	// maxRechecks bounds the problems that a source examines again in a second.
	maxRechecks = 100
	// A source aims to use 1/restFactor of a core. Idle time earns it credit, up to burst.
	restFactor = 80
	burst      = 5 * time.Second
)

// source computes some of the items. They are grouped by keys of its choice.
type source struct {
	// resources are watched.
	resources []string
	// maxDelay bounds the delay after a pass, unless the source would then take more than a fifth of a core.
	maxDelay time.Duration
	// mark finds the dirty keys. If the pass is complete, it must mark all keys.
	mark func(*pass)
	// compute adds the items of a key. It returns when to compute them again without an event, or zero.
	compute func(*pass, fsm.Key) time.Time

	watches  []*fsm.Watch
	revision uint64 // all events up to it have been read
	items    map[fsm.Key][]*item
	due      map[fsm.Key]time.Time
}

// pass is one step of a source.
type pass struct {
	*diagnosis.Examiner
	ctx context.Context
	log *slog.Logger
	// recheck is when to examine a problem again. Its cause may be in any object.
	recheck time.Time
	// complete is set at the start, and if events are lost.
	complete bool
	events   []fsm.Event
	dirty    map[fsm.Key]bool
	due      map[fsm.Key]time.Time
	items    []*item // of the key that is being computed
}

func (p *pass) markAll(objects iter.Seq[*fsm.Object]) {
	for o := range objects {
		p.dirty[o.Key] = true
	}
}

// markLater schedules a key instead of marking it at once, so that its changes are batched. The more keys are waiting, the
// longer the delay.
func (p *pass) markLater(key fsm.Key) {
	p.due[key] = apps.Earlier(p.due[key], p.Now.Add(time.Duration(1+len(p.due))*minGap))
}

// examine returns no variant for an object without findings.
func (p *pass) examine(o *fsm.Object) variants[*holtapi.Diagnosis] {
	return byTier(o.Key, func(may rights.May) *holtapi.Diagnosis {
		p.May = may
		if d := p.Examine(p.ctx, o); len(d.Findings) > 0 {
			return &d
		}
		return nil
	})
}

// add encodes an item, unless it has no variant.
func add[T any](p *pass, id itemID, namespace string, minor bool, all variants[*T]) {
	if len(all) == 0 {
		return
	}
	it := &item{itemID: id, namespace: namespace, minor: minor}
	it.quotedKey, _ = json.Marshal(id.key) // every string can be encoded
	for _, v := range all {
		data, err := json.Marshal(v.value)
		if err != nil {
			p.log.Warn("the console cannot show an item", "section", id.section, "key", id.key, "error", err)
			return
		}
		it.variants = append(it.variants, variant[[]byte]{v.needs, data})
	}
	p.items = append(p.items, it)
}

// addProblem takes a suffix that tells the problems of one object apart. It reports whether there is a problem.
func (p *pass) addProblem(suffix string, all variants[*summary.Problem]) bool {
	if len(all) > 0 {
		first := all[0].value
		add(p, itemID{ofProblems, first.Namespace + "/" + first.Object + suffix}, first.Namespace, first.Severity != holtapi.SeverityError, all)
	}
	return len(all) > 0
}

// follow runs passes until ctx ends. The more a pass costs, the longer the delay before the next one.
func (s *source) follow(ctx context.Context, r *run) {
	var debt time.Duration // the rest that earlier passes still call for; negative if the source has credit
	delay := minPassDelay
	lastStart := time.Now()
	for sleep.For(ctx, delay) {
		waiting, cancel := context.WithTimeout(ctx, tickInterval-minPassDelay)
		_ = r.Store.WaitChange(waiting, s.revision, s.resources...) // the timeout is the tick
		cancel()

		start := time.Now()
		busy := s.step(ctx, r)
		cost := time.Since(start)

		debt = max(debt-start.Sub(lastStart), -burst)
		debt += restFactor * cost
		debt = min(debt, max(s.maxDelay, 4*cost))
		lastStart = start

		delay = max(minPassDelay, debt)
		if busy {
			delay = max(delay, min(s.maxDelay, minGap)) // viewers do not send Updates more often than this
		}
	}
}

// step runs one pass, and reports whether there were any events.
func (s *source) step(ctx context.Context, r *run) bool {
	p := &pass{ctx: ctx, log: r.Log, due: s.due, dirty: map[fsm.Key]bool{}}
	p.events, p.complete = s.poll(r.Store)
	// The view is taken after the events, so it contains them all.
	p.Examiner = &diagnosis.Examiner{Config: r.offline(), View: r.Store.View(), Now: time.Now(), Survey: true, Live: true}
	p.recheck = p.Now.Add(time.Duration(1+len(s.due)/maxRechecks) * time.Second)
	if p.complete {
		for key := range s.items {
			p.dirty[key] = true
		}
	}
	for key, at := range s.due {
		if !at.After(p.Now) {
			p.dirty[key] = true
		}
	}
	s.mark(p)
	var changes []change
	for key := range p.dirty {
		if ctx.Err() != nil {
			return false
		}
		p.items = nil
		delete(s.due, key)
		if at := s.compute(p, key); !at.IsZero() {
			s.due[key] = at
		}
		changes = s.replace(changes, key, p.items)
	}
	r.board.publish(changes)
	return len(p.events) > 0
}

// poll returns the new events. If it cannot, it starts new watches and reports that.
func (s *source) poll(store *fsm.Store) (events []fsm.Event, restarted bool) {
	s.revision = store.View().Revision()
	restarted = len(s.watches) < len(s.resources)
	for _, w := range s.watches {
		// If any watch fails, all events are discarded, and all watches are restarted below.
		more, err := w.Poll()
		events = append(events, more...)
		restarted = restarted || err != nil
	}
	if !restarted {
		return events, false
	}
	s.watches = nil
	for _, resource := range s.resources {
		if w, err := store.Watch(resource, "", s.revision); err == nil { // otherwise the next pass starts again
			s.watches = append(s.watches, w)
		}
	}
	return nil, true
}

// replace stores the items of a key, and appends the differences.
func (s *source) replace(changes []change, key fsm.Key, items []*item) []change {
	old := map[itemID]*item{}
	for _, it := range s.items[key] {
		old[it.itemID] = it
	}
	for i, it := range items {
		if before := old[it.itemID]; before.equal(it) {
			items[i] = before
		} else {
			changes = append(changes, change{before, it})
		}
		delete(old, it.itemID)
	}
	for _, it := range old {
		changes = append(changes, change{before: it})
	}
	s.items[key] = items
	if len(items) == 0 {
		delete(s.items, key)
	}
	return changes
}

// latest passes an immutable value between goroutines. It starts with the zero value.
type latest[T any] struct{ atomic.Pointer[T] }

func (l *latest[T]) get() (value T) { return ptr.Deref(l.Load(), value) }

// changes returns a function that reports whether a value has been stored since its last call.
func (l *latest[T]) changes() func() bool {
	var seen *T
	return func() bool {
		before := seen
		seen = l.Load()
		return seen != before
	}
}
