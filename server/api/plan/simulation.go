package plan

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/writer"
)

// horizon is how much virtual time may pass without progress before a plan is final.
const horizon = time.Hour

// simulation runs the controllers of a fork in turn, in virtual time.
type simulation struct {
	log    *Log
	now    time.Time
	loops  []*loop // the last is the agents' loop
	agents *agents
}

// loop is the work queue of one controller.
type loop struct {
	controller controllers.Controller
	writer     controllers.Writer
	watches    map[string]*fsm.Watch
	due        map[fsm.Key]time.Time // the zero time means at once
	rejected   map[fsm.Key]error
}

// newSimulation sets up a loop for each controller on the forked store. It starts no goroutines, and the watches are
// dropped with the fork, so there is nothing to close after an error.
func newSimulation(p Parts, log *Log) (*simulation, error) {
	v := log.store.View()
	s := &simulation{log: log, now: time.Now(), agents: newAgents(v)}
	w := newWriter(p, log)
	for _, c := range append(p.Controllers, s.agents.controller()) {
		l := &loop{
			controller: c,
			writer:     w,
			watches:    map[string]*fsm.Watch{},
			due:        map[fsm.Key]time.Time{},
			rejected:   map[fsm.Key]error{},
		}
		for resource := range c.Watches {
			var err error
			if l.watches[resource], err = log.store.Watch(resource, "", v.Revision()); err != nil {
				return nil, err
			}
		}
		s.loops = append(s.loops, l)
	}
	// Agents create nothing, and webhooks must not see their simulated reports.
	s.loops[len(s.loops)-1].writer = writer.New(p.Kinds, log.store.View, log, p.Fields, nil)
	return s, nil
}

// applied lets the controllers react to one manifest. No pod starts or stops yet, because kubectl is faster than that.
func (s *simulation) applied(ctx context.Context, o holtapi.PlannedObject) {
	if o.Action != holtapi.ActionCreate && o.Action != holtapi.ActionChange {
		return
	}
	last := len(s.loops) - 1
	switch o.Kind {
	case "Namespace":
		s.sweep(s.loops, o.Name)
	case "ResourceQuota", "LimitRange", "ServiceAccount": // the real controllers retry the pods that these have rejected
		s.sweep(s.loops, o.Namespace)
	default: // a rollout may wait for a pod that is terminating already
		s.sweep(s.loops[last:], o.Namespace)
	}
	s.settle(ctx, s.loops[:last])
}

// sweep makes the keys of a namespace dirty.
func (s *simulation) sweep(loops []*loop, namespace string) {
	if namespace == "" {
		return
	}
	v := s.log.store.View()
	for _, l := range loops {
		for resource, keys := range l.controller.Watches {
			for o := range v.List(resource, namespace) {
				l.mark(keys(v, o)...)
			}
		}
	}
}

// finish runs until neither a retry nor a timer brings progress.
func (s *simulation) finish(ctx context.Context) {
	progress := int64(-1)
	end := time.Time{}
	for ctx.Err() == nil {
		s.settle(ctx, s.loops)
		if p := s.log.progress.Load(); p != progress {
			progress = p
			end = s.now.Add(horizon)
			for _, l := range s.loops {
				l.mark(slices.Collect(maps.Keys(l.rejected))...)
			}
			continue
		}
		s.now = end
		for _, l := range s.loops {
			for _, at := range l.due {
				if at.Before(s.now) {
					s.now = at
				}
			}
		}
		if s.now.Equal(end) {
			return
		}
	}
}

// settle steps the loops until no key is due.
func (s *simulation) settle(ctx context.Context, loops []*loop) {
	busy := true
	for busy && ctx.Err() == nil {
		busy = false
		for _, l := range loops {
			if err := l.poll(s.log.store.View()); err != nil { // the events have outgrown their bound
				// stop cancels ctx, so the remaining steps do nothing and the plan is reported as incomplete.
				s.log.stop(errTooLarge)
			}
			if l.step(ctx, s.log.store.View, s.now) {
				busy = true
			}
		}
	}
}

// rejections returns the keys whose last plan was rejected.
func (s *simulation) rejections() map[fsm.Key]error {
	all := map[fsm.Key]error{}
	for _, l := range s.loops {
		maps.Copy(all, l.rejected)
	}
	return all
}

func (l *loop) mark(keys ...fsm.Key) {
	for _, k := range keys {
		l.due[k] = time.Time{}
	}
}

func (l *loop) poll(v fsm.View) error {
	for resource, keys := range l.controller.Watches {
		events, err := l.watches[resource].Poll()
		if err != nil {
			return err
		}
		for _, e := range events {
			l.mark(keys(v, e.Object)...)
			if e.Prev != nil {
				l.mark(keys(v, e.Prev)...)
			}
		}
	}
	return nil
}

// step plans and writes each due key once, and reports whether any key was due.
func (l *loop) step(ctx context.Context, view func() fsm.View, now time.Time) (busy bool) {
	for _, k := range sortedKeys(l.due) {
		if l.due[k].After(now) || ctx.Err() != nil {
			continue
		}
		busy = true
		delete(l.due, k)
		delete(l.rejected, k)
		p := l.controller.Plan(view(), k, now)
		switch {
		case p.Again.IsZero(), k.Resource == "jobs.batch": // pods never finish here, so every Job would miss its deadline
		case p.Again.After(now):
			l.due[k] = p.Again
		default:
			l.due[k] = now.Add(time.Second)
		}
		l.mark(p.Next...)
		// A write that was based on an outdated view is planned again a second later. For other failures, the key's first
		// error is kept for the report.
		controllers.CarryOut(ctx, l.writer, l.controller.Name, view, []controllers.Planned{{Key: k, Plan: p}}, func(k fsm.Key, err error) {
			if errors.Is(err, fsm.ErrConflict) || errors.Is(err, fsm.ErrNotFound) {
				l.due[k] = now.Add(time.Second)
			} else if l.rejected[k] == nil && ctx.Err() == nil {
				l.rejected[k] = err
			}
		})
	}
	return busy
}

func sortedKeys[V any](m map[fsm.Key]V) []fsm.Key {
	return slices.SortedFunc(maps.Keys(m), func(a, b fsm.Key) int { return strings.Compare(a.String(), b.String()) })
}
