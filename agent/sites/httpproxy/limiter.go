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
	recent, older map[limitedClient]paidOffAt
	inFlight      map[limitedClient]int // has fewer entries than the node has requests
}

type limitedClient struct {
	source string
	client [16]byte
}

// paidOffAt holds the times, measured from the limiter's epoch, at which a client's bucket is empty again: first for the
// per-second rate, then for the per-minute rate.
type paidOffAt [2]time.Duration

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
		l.recent = map[limitedClient]paidOffAt{}
		l.inFlight = map[limitedClient]int{}
	}
	limitsRate := spec.PerSecond+spec.PerMinute > 0
	if limitsRate && !l.charge(spec, key) {
		return nil
	}
	if spec.InFlight > 0 && l.inFlight[key] >= spec.InFlight {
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

// charge counts a request against the client's rates, and reports whether it is allowed. This is nginx's leaky bucket with
// nodelay. A rejected request is not counted.
func (l *limiter) charge(spec *routing.Limits, key limitedClient) bool {
	owed, known := l.recent[key]
	if !known {
		owed = l.older[key]
		if len(l.recent) >= maxRecentClients {
			l.older = l.recent
			l.recent = map[limitedClient]paidOffAt{}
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
