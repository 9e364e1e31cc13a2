package httpproxy

import (
	"net/netip"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

// maxRecentClients is half of the clients whose rates a namespace remembers.
const maxRecentClients = 16 << 10

// limiter enforces the routing.Limits of one namespace. The zero value is ready.
type limiter struct {
	mu    sync.Mutex
	epoch time.Time
	// When recent is full, it replaces older. So the limiter forgets only clients that have been silent the longest.
	recent, older map[limitedClient]debts
	inFlight      map[limitedClient]int // has fewer entries than the node has requests
}

type limitedClient struct {
	source string
	client [16]byte
}

// debts are the times since the epoch at which the client's requests are paid off, at the rates for a second and for a minute.
type debts [2]time.Duration

// admit returns nil if the client exceeds a limit. Otherwise the caller calls done at the end of the request.
func (l *limiter) admit(spec *routing.Limits, source string, addr netip.Addr) (done func()) {
	if inRanges(spec.Exempt, addr) {
		return func() {}
	}
	key := limitedClient{source, clientOf(addr).Addr().As16()}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inFlight == nil {
		l.epoch = time.Now()
		l.recent = map[limitedClient]debts{}
		l.inFlight = map[limitedClient]int{}
	}
	if spec.PerSecond+spec.PerMinute > 0 && !l.charge(spec, key) || spec.InFlight > 0 && l.inFlight[key] >= spec.InFlight {
		return nil
	}
	l.inFlight[key]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.inFlight[key]--
		if l.inFlight[key] == 0 {
			delete(l.inFlight, key)
		}
	}
}

// charge is nginx's leaky bucket with nodelay. A refused request costs nothing.
func (l *limiter) charge(spec *routing.Limits, key limitedClient) bool {
	owed, known := l.recent[key]
	if !known {
		owed = l.older[key]
		if len(l.recent) >= maxRecentClients {
			l.older = l.recent
			l.recent = map[limitedClient]debts{}
		}
		l.recent[key] = owed
	}
	now := time.Since(l.epoch)
	periods := [...]time.Duration{time.Second, time.Minute}
	for i, rate := range [...]int{spec.PerSecond, spec.PerMinute} {
		if rate == 0 {
			continue
		}
		if owed[i]-now > periods[i]*time.Duration(spec.BurstFactor) {
			return false
		}
		owed[i] = max(owed[i], now) + periods[i]/time.Duration(rate)
	}
	l.recent[key] = owed
	return true
}
