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

	"github.com/holt-project/holt/internal/contract/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
)

var (
	errWakeTimeout    = fmt.Errorf("%w: its app did not start within %s", errNoEndpoints, appsleep.MaxWait)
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
	sleep              atomic.Pointer[sleepState] // nil without a mark
}

// sleepState is immutable. It is replaced whenever the Service's mark or its endpoints change.
type sleepState struct {
	mark appsleep.Mark
	// readySince is when a port of the Service last went from no endpoints to some.
	readySince time.Time
	replaced   chan struct{}
}

func (a *activity) begin() { a.open.Add(1) }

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
	byService weakCache[types.NamespacedName, activity]
	marked    map[types.NamespacedName]*activity // guarded by Proxy.tableMu
}

func (s *activities) of(service types.NamespacedName) *activity {
	return s.byService.get(service, func() *activity { return new(activity) })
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

// Activity returns how much the sites use a Service, or nil if it has no mark and no request.
func (p *Proxy) Activity(service types.NamespacedName) *appsleep.Activity {
	a := p.endpoints.activities.of(service)
	// A request counts itself before it reads the mark. So in this order, either it is counted here, or it sees this mark.
	state := a.sleep.Load()
	open := a.open.Load()
	switch {
	case state != nil:
		return &appsleep.Activity{Open: open, Idle: time.Since(processStart) - time.Duration(a.lastUsed.Load()), Mark: state.mark}
	case open > 0:
		return &appsleep.Activity{Open: open}
	}
	return nil
}

// whenAwake calls try, and returns its error. If the backend's app may sleep, it wakes the app, and calls try again until an
// endpoint has accepted a connection. try reports whether it may be called again. The caller has counted the request.
func (s *endpoints) whenAwake(ctx context.Context, b *backend, client netip.Addr, try func() (repeatable bool, err error)) error {
	var giveUpAt time.Time
	for {
		state := b.activity.sleep.Load()
		delay := appsleep.WakeInterval
		if state != nil && state.mark.IsAsleep() {
			s.wake(b, client)
		} else {
			repeatable, err := try()
			if state == nil || !repeatable {
				return err
			}
			// A pod without a readiness probe is ready before it listens.
			readyFor := time.Since(state.readySince)
			if errors.Is(err, syscall.ECONNREFUSED) && readyFor < appsleep.MaxWait {
				delay = appsleep.RedialDelay(readyFor)
			} else if !errors.Is(err, errNoEndpoints) {
				return err
			}
		}
		if giveUpAt.IsZero() {
			giveUpAt = time.Now().Add(appsleep.MaxWait)
		}
		if err := b.activity.wait(ctx, state, delay, giveUpAt); err != nil {
			return err
		}
	}
}

// wait returns when the state is replaced or the delay has passed.
func (a *activity) wait(ctx context.Context, state *sleepState, delay time.Duration, giveUpAt time.Time) error {
	left := time.Until(giveUpAt)
	if left <= 0 {
		return errWakeTimeout
	}
	defer a.waiting.Add(-1)
	if a.waiting.Add(1) > appsleep.MaxWaiters {
		return errTooManyWaiters
	}
	sleep.OrWake(ctx, min(delay, left), state.replaced)
	return ctx.Err()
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
