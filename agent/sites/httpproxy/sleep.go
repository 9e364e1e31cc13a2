package httpproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/surge"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
)

var (
	errWakeTimeout    = fmt.Errorf("%w: its app did not start in time", errNoEndpoints)
	errTooManyWaiters = fmt.Errorf("%w: %d requests are already waiting for its app to start", errNoEndpoints, appsleep.MaxWaiters)
)

// mustRetryLater reports whether a request has failed because it could not wait any longer for a sleeping app.
func mustRetryLater(err error) bool {
	return errors.Is(err, errWakeTimeout) || errors.Is(err, errTooManyWaiters)
}

var processStart = time.Now()

// activity counts the use of one Service. Every Service has one, because a WebSocket may be older than the Service's mark.
type activity struct {
	open, waiting atomic.Int64
	// lastUsed and lastWake are durations since processStart. They are kept only while the Service has a mark.
	lastUsed, lastWake atomic.Int64
	refused            atomic.Bool                // the last attempt found no pod that accepted its connection
	sleep              atomic.Pointer[sleepState] // nil without a mark
	turns              dialTurns
	alarm              surge.Alarm // watches open
}

// sleepState is immutable. It is replaced whenever the Service's mark or its endpoints change.
type sleepState struct {
	mark appsleep.Mark
	// readySince is when a port of the Service last went from no endpoints to some.
	readySince time.Time
	replaced   chan struct{}
}

func newActivity() *activity { return &activity{turns: newDialTurns()} }

func (a *activity) begin() { a.alarm.Observe(a.open.Add(1)) }

func (a *activity) end() {
	if a.maySleep() {
		a.lastUsed.Store(int64(time.Since(processStart)))
	}
	a.open.Add(-1)
}

func (a *activity) maySleep() bool { return a.sleep.Load() != nil }

// replaceState lets the waiting requests try again. Calls must not overlap.
func (a *activity) replaceState(mark appsleep.Mark, becameReady bool) {
	old := a.sleep.Load()
	var next *sleepState
	if mark != "" {
		next = &sleepState{mark: mark, replaced: make(chan struct{})}
		if old == nil || becameReady {
			next.readySince = time.Now()
			a.lastUsed.Store(int64(time.Since(processStart)))
		} else {
			next.readySince = old.readySince
		}
	}
	a.sleep.Store(next)
	if old != nil {
		close(old.replaced)
	}
}

// activities holds the activity of each Service for as long as it has a route, a request or a mark.
type activities struct {
	config    *Config
	byService weakCache[types.NamespacedName, activity]
	byPod     weakCache[netip.Addr, atomic.Int64]
	marked    map[types.NamespacedName]*activity // guarded by Proxy.tableMu
}

func (s *activities) of(service types.NamespacedName) *activity {
	return s.byService.get(service, func() *activity {
		a := newActivity()
		s.armAlarm(service, a)
		return a
	})
}

// ofPod returns the count of a pod's open requests and streams. All endpoints with that address share it.
func (s *activities) ofPod(addr netip.Addr) *atomic.Int64 {
	return s.byPod.get(addr, func() *atomic.Int64 { return new(atomic.Int64) })
}

func serviceOf(key routing.EndpointsKey) types.NamespacedName {
	return types.NamespacedName{Namespace: key.Namespace, Name: key.Service}
}

// SetMark sets the sleep mark of a Service.
func (p *Proxy) SetMark(service types.NamespacedName, mark appsleep.Mark) {
	p.tableMu.Lock()
	defer p.tableMu.Unlock()
	all := &p.endpoints.activities
	a := all.of(service)
	a.replaceState(mark, false)
	all.marked[service] = a
	if mark == "" {
		delete(all.marked, service)
	}
}

// announceEndpoints tells the requests that wait for a Service about its new endpoints. The caller holds Proxy.tableMu.
func (s *activities) announceEndpoints(key routing.EndpointsKey, becameReady bool) {
	if a := s.marked[serviceOf(key)]; a != nil {
		a.replaceState(a.sleep.Load().mark, becameReady)
	}
}

// Activity returns how much the sites use each target. A Service's entry is nil if no request can reach its pods.
func (p *Proxy) Activity(targets []appsleep.Target) []*appsleep.Activity {
	p.tableMu.Lock()
	defer p.tableMu.Unlock()
	hasEndpoints := map[types.NamespacedName]bool{}
	for key := range p.endpoints.services.all() {
		hasEndpoints[serviceOf(key)] = true
	}
	all := make([]*appsleep.Activity, len(targets))
	for i, target := range targets {
		if target.IsPod() {
			all[i] = &appsleep.Activity{Open: p.endpoints.activities.ofPod(target.Pod).Load()}
		} else {
			service := target.NamespacedName
			all[i] = p.endpoints.activities.of(service).report(hasEndpoints[service])
		}
	}
	return all
}

func (a *activity) report(hasEndpoints bool) *appsleep.Activity {
	// A request counts itself before it reads the mark. So in this order, either it is counted here, or it sees this mark.
	state := a.sleep.Load()
	open := a.open.Load()
	switch {
	case state != nil:
		idle := time.Since(processStart) - time.Duration(a.lastUsed.Load())
		return &appsleep.Activity{Open: open, Idle: idle, Refused: a.refused.Load(), Mark: state.mark}
	case open > 0 || hasEndpoints: // the mark has not arrived yet, so the pods must keep running
		return &appsleep.Activity{Open: open}
	}
	return nil
}

// whenAwake calls try, and returns its error. If the backend's app may sleep, it wakes the app, and calls try again until an
// endpoint has accepted a connection. try reports whether it may be called again. It should end its turn, which may be nil, as
// soon as it has a connection. The caller has counted the request.
func (s *endpoints) whenAwake(ctx context.Context, b *backend, client netip.Addr, try func(*dialTurn) (repeatable bool, err error)) error {
	w := waiter{activity: b.activity}
	defer w.leave()
	for {
		state := b.activity.sleep.Load()
		if state != nil && state.mark.IsAsleep() {
			s.wake(b, client)
			if err := w.wait(ctx, state, appsleep.WakeInterval); err != nil {
				return err
			}
			continue
		}
		if w.needsTurn {
			if err := w.takeTurn(ctx); err != nil {
				return err
			}
			continue // the state may have changed meanwhile
		}

		repeatable, err := try(w.turn)
		wasRefused := errors.Is(err, syscall.ECONNREFUSED)
		if state != nil {
			b.activity.refused.Store(wasRefused)
		}
		var delay time.Duration
		switch {
		case !repeatable:
			return err
		case b.activity.maySleep() && errors.Is(err, context.Canceled) && ctx.Err() == nil:
			continue // the app has begun to fall asleep, and the removal of its endpoints has interrupted the dial
		case state == nil && b.activity.maySleep() && errors.Is(err, errNoEndpoints):
			continue // the Service has got its mark and lost its endpoints since the state was read
		case state == nil:
			return err
		case wasRefused && time.Since(state.readySince) < appsleep.MaxWait: // a pod without a readiness probe is ready before it listens
			delay = appsleep.RedialDelay(time.Since(state.readySince))
		case isConnectTimeout(err) && time.Since(state.readySince) < appsleep.MaxWait: // the waiters have filled the listener's queue
			delay = appsleep.DialInterval
		case errors.Is(err, errNoEndpoints), state.mark.IsReplacing() && wasNotSent(err): // the old pod has stopped
			delay = appsleep.WakeInterval
		default:
			return err
		}
		if err := w.wait(ctx, state, delay); err != nil {
			return err
		}
	}
}

func isConnectTimeout(err error) bool { return wasNotSent(err) && isTimeout(err) }

func wasNotSent(err error) bool {
	_, isConnectError := errors.AsType[connectError](err)
	return isConnectError
}

// waiter is a request's place among those that wait for a Service. The request keeps its place while it dials, because otherwise
// a flood of new requests would push out those that have waited longest.
type waiter struct {
	activity  *activity
	giveUpAt  time.Time // zero while the request has no place
	needsTurn bool
	turn      *dialTurn
}

// wait returns when the state is replaced or the delay has passed.
func (w *waiter) wait(ctx context.Context, state *sleepState, delay time.Duration) error {
	w.turn.end()
	if w.giveUpAt.IsZero() {
		if w.activity.waiting.Add(1) > appsleep.MaxWaiters {
			w.activity.waiting.Add(-1)
			return errTooManyWaiters
		}
		w.giveUpAt = time.Now().Add(state.mark.MaxWait())
	}
	left := time.Until(w.giveUpAt)
	if left <= 0 {
		return errWakeTimeout
	}
	sleep.OrWake(ctx, min(delay, left), state.replaced)
	w.needsTurn = true
	return ctx.Err()
}

// takeTurn returns when the request may dial.
func (w *waiter) takeTurn(ctx context.Context) (err error) {
	w.needsTurn = false
	ctx, cancel := context.WithDeadlineCause(ctx, w.giveUpAt, errWakeTimeout)
	defer cancel()
	w.turn, err = w.activity.turns.take(ctx)
	return err
}

func (w *waiter) leave() {
	w.turn.end()
	if !w.giveUpAt.IsZero() {
		w.activity.waiting.Add(-1)
	}
}

// wake asks for a wake, unless another request has just done so.
func (s *endpoints) wake(b *backend, client netip.Addr) {
	now := time.Since(processStart)
	last := b.activity.lastWake.Load()
	isDue := last == 0 || now-time.Duration(last) >= appsleep.WakeInterval/4
	if isDue && b.activity.lastWake.CompareAndSwap(last, int64(now)) {
		site := strings.ToLower(b.source.Kind) + "/" + b.source.Name
		s.config.Wake(appsleep.WakeRequest{Namespace: b.spec.Endpoints.Namespace, Service: b.spec.Endpoints.Service, Client: client, Site: site})
	}
}
