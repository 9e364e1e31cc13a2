package dns

import (
	"cmp"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/ports"
)

const (
	// reread is how old the list of upstreams may be before the file is looked at.
	reread = time.Second
	// shunned is how long an upstream that failed is asked after all others.
	shunned = 10 * time.Second
)

// upstreams knows the node's own resolvers, and which resolvers have failed. Its methods may be called concurrently.
type upstreams struct {
	path string
	own  netip.Addr // asking it would send a question round for ever

	mu      sync.Mutex
	looked  time.Time                    // guarded by mu; when the file was looked at
	changed time.Time                    // guarded by mu; the file's time of change then
	size    int64                        // guarded by mu; the file's size then
	servers []netip.AddrPort             // guarded by mu; never changed in place
	failed  map[netip.AddrPort]time.Time // guarded by mu
}

func newUpstreams(cfg Config) *upstreams {
	return &upstreams{path: cfg.ResolvConf, own: cfg.Addr, failed: map[netip.AddrPort]time.Time{}}
}

// list returns the configured resolvers, or else the node's. Resolvers that failed a moment ago come last.
func (u *upstreams) list(configured []netip.AddrPort) []netip.AddrPort {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	if now.Sub(u.looked) >= reread {
		u.looked = now
		u.read()
	}
	if len(configured) == 0 {
		configured = u.servers
	}
	out := slices.DeleteFunc(slices.Clone(configured), func(a netip.AddrPort) bool { return a.Addr() == u.own })
	rank := func(a netip.AddrPort) int {
		if at, ok := u.failed[a]; ok && now.Sub(at) < shunned {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(out, func(a, b netip.AddrPort) int { return cmp.Compare(rank(a), rank(b)) })
	return out
}

// read takes the file's resolvers if it has changed. A file that cannot be read leaves the last ones in place.
// The caller holds u.mu.
func (u *upstreams) read() {
	info, err := os.Stat(u.path)
	if err != nil || info.ModTime().Equal(u.changed) && info.Size() == u.size {
		return
	}
	raw, err := os.ReadFile(u.path)
	if err != nil {
		return
	}
	u.changed, u.size = info.ModTime(), info.Size()
	u.servers = nil
	u.failed = map[netip.AddrPort]time.Time{}
	for _, a := range parseResolv(string(raw)).servers {
		u.servers = append(u.servers, netip.AddrPortFrom(a, ports.DNS))
	}
}

func (u *upstreams) report(a netip.AddrPort, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if ok {
		delete(u.failed, a)
	} else {
		u.failed[a] = time.Now()
	}
}
