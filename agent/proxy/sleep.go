package proxy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// policyLag is how long the NetworkPolicies may lack a pod that a Service already lists.
const policyLag = 2 * time.Second

// sleepState is what the routes of a Service know about its sleep. It is zero unless the Service has a mark.
type sleepState struct {
	mark appsleep.Mark
	// readySince is the uptime at which the Service last went from no ready endpoints to some, or zero while it has none.
	readySince time.Duration
}

// holdsClients reports whether a client that finds no backend waits for one. r may be nil.
func (r *route) holdsClients() bool { return r != nil && r.sleep.mark != "" }

// applySleep sets the Service's sleepState, and removes the candidates that its mark rules out.
func (b *builder) applySleep(candidates map[portKey][]candidate) {
	before := b.previous.sleep
	now := sleepState{mark: appsleep.MarkOf(b.service.Slices)}
	if now.mark == "" {
		return
	}
	isReady := func(c candidate) bool { return c.ready && !c.terminating && !now.mark.IsAsleep() }
	anyReady := false
	for key, all := range candidates {
		if now.mark.SkipsTerminating() {
			candidates[key] = filter(all, isReady)
		}
		anyReady = anyReady || slices.ContainsFunc(all, isReady)
	}
	if anyReady {
		now.readySince = cmp.Or(before.readySince, uptime())
	}
	if now.readySince > before.readySince { // the app gets its whole idle time after each start
		b.service.stats.lastUsed.Store(int64(now.readySince))
	}
	b.service.sleep = now
}

// currentRoute looks a route up again, after its client has been counted. Activity reads the count after the mark has changed the
// table, so either Activity sees the client, or the client sees the mark.
func (l *loop) currentRoute(r *route) *route {
	if !r.holdsClients() {
		return r
	}
	if current := l.table.find(r.to); current != nil && current.stats == r.stats {
		return current
	}
	return r
}

// park makes a client that has got no backend wait for one, and asks for a wake if the app is asleep. It returns false if the client
// must be rejected instead. The client's bytes stay in the kernel meanwhile.
func (l *loop) park(c *conn) bool {
	c.endTurn()
	a := c.attempt
	r := l.table.find(destination{tcp, a.to})
	if !r.holdsClients() || r.stats != c.stats || a.synAck != nil && !r.holdsHandshakes() {
		return false
	}
	delay, isWorthWaiting := l.delayOfRetry(a, r)
	if !isWorthWaiting || !l.keepWaiting(c, r.sleep.mark) {
		return false
	}
	if r.sleep.mark.IsAsleep() {
		l.cfg.Wake(appsleep.WakeRequest{Namespace: c.stats.name.Namespace, Service: c.stats.name.Name, Client: a.picker.client})
	}
	c.state = parked
	c.deadline = min(l.now+delay, a.giveUpAt)
	l.parked[c] = struct{}{}
	l.nextRetry = min(l.nextRetry, c.deadline)
	return true
}

// keepWaiting reports whether a client may wait any longer. At its first call, the client takes one of the Service's places. It keeps
// that place while it dials, because otherwise a flood of new clients would push out those that have waited longest.
func (l *loop) keepWaiting(c *conn, mark appsleep.Mark) bool {
	a := c.attempt
	if a.giveUpAt != 0 {
		return l.now < a.giveUpAt
	}
	if c.stats.waiters.Add(1) > appsleep.MaxWaiters {
		c.stats.waiters.Add(-1)
		l.warnings.warn("too many clients are waiting for a Service's app to start, so new ones are being rejected", "service", &c.stats.name)
		return false
	}
	a.giveUpAt = l.now + min(l.cfg.maxWait, mark.MaxWait())
	return true
}

// endAttempt ends the search for a backend, and frees the client's place among the waiters if it has one.
func (c *conn) endAttempt() {
	c.endTurn()
	if c.attempt != nil && c.attempt.giveUpAt != 0 {
		c.stats.waiters.Add(-1)
	}
	c.attempt = nil
}

// delayOfRetry says when a client should try the current route. A pod without a readiness probe is ready before it listens, so
// a refusal is final only once the Service has had ready pods for a while.
func (l *loop) delayOfRetry(a *attempt, current *route) (delay time.Duration, isWorthWaiting bool) {
	switch {
	case current != a.picker.route:
		return 0, true
	case len(a.picker.backends) == 0, current.sleep.readySince == 0: // at most a terminating pod is left
		return appsleep.WakeInterval, true
	}
	readyFor := l.now - current.sleep.readySince
	wasDenied := !a.backend.addr.IsValid()
	if wasDenied {
		return appsleep.RedialDelay(readyFor), readyFor < policyLag
	}
	return appsleep.RedialDelay(readyFor), readyFor < appsleep.MaxWait
}

// retryParked starts the search again for the parked clients whose delay has passed or whose route has changed.
func (l *loop) retryParked() {
	l.nextRetry = never
	for _, c := range slices.Collect(maps.Keys(l.parked)) {
		a := c.attempt
		r := l.table.find(destination{tcp, a.to})
		if r == a.picker.route && l.now < c.deadline {
			l.nextRetry = min(l.nextRetry, c.deadline)
			continue
		}
		isSameService := r != nil && r.stats == c.stats
		wouldDial := isSameService && len(r.backends)+len(r.inside) > 0
		if wouldDial && !c.takeTurn(l.now) {
			l.nextRetry = min(l.nextRetry, l.now+appsleep.DialInterval)
			continue
		}
		delete(l.parked, c)
		if !isSameService || a.synAck == nil && wasReset(c.client.fd) {
			if a.synAck != nil {
				l.refuseHandshake(c)
			}
			l.finish(c, true)
			continue
		}
		c.attempt = &attempt{flow: a.flow, picker: newPicker(&l.cfg, r, a.picker.client, a.to.Port()), synAck: a.synAck, began: l.now, giveUpAt: a.giveUpAt}
		l.dialNext(c)
	}
}

// takeTurn reports whether a parked client may dial now. The clients of a Service take turns, whichever loop they belong to.
func (c *conn) takeTurn(now time.Duration) bool {
	next := c.stats.nextTurn.Load()
	c.hasTurn = now >= time.Duration(next) && c.stats.nextTurn.CompareAndSwap(next, int64(now+appsleep.LongestTurn))
	return c.hasTurn
}

// endTurn lets the next parked client dial, if this one has had the turn.
func (c *conn) endTurn() {
	if c.hasTurn {
		c.hasTurn = false
		c.stats.nextTurn.Store(int64(uptime() + appsleep.DialInterval))
	}
}

// wasReset reports whether a client has aborted its connection. One that has only closed it may still be waiting for the answer.
func wasReset(fd int) bool {
	code, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	return err == nil && code != 0
}

// announceRoutes makes the loops look at their parked clients, if the replaced routes may have any. The caller holds p.updating.
func (p *Proxy) announceRoutes(old []*route) {
	if !slices.ContainsFunc(old, (*route).holdsClients) {
		return
	}
	for _, l := range p.loops {
		l.interrupt()
	}
}
