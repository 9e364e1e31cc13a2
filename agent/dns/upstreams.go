package dns

import (
	"cmp"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/network/ports"
)

const (
	// rereadInterval is the minimum time between two checks of the node's resolv.conf.
	rereadInterval = time.Second
	// failurePenalty is how long an upstream that failed is tried only after all others.
	failurePenalty = 10 * time.Second
)

// upstreams knows the node's own resolvers, and which resolvers have failed. Its methods may be called concurrently.
type upstreams struct {
	path string
	own  netip.Addr // this server's address; forwarding to it would loop forever

	mu        sync.Mutex
	lastCheck time.Time                    // guarded by mu; when the file was last checked
	modTime   time.Time                    // guarded by mu; the file's modification time when it was read
	size      int64                        // guarded by mu; the file's size when it was read
	servers   []netip.AddrPort             // guarded by mu; never changed in place
	failed    map[netip.AddrPort]time.Time // guarded by mu
}

func newUpstreams(cfg Config) *upstreams {
	return &upstreams{path: cfg.ResolvConf, own: cfg.Addr, failed: map[netip.AddrPort]time.Time{}}
}

// list returns the configured resolvers, or else the node's. Resolvers that failed a moment ago come last.
func (u *upstreams) list(configured []netip.AddrPort) []netip.AddrPort {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	if now.Sub(u.lastCheck) >= rereadInterval {
		u.lastCheck = now
		u.read()
	}
	if len(configured) == 0 {
		configured = u.servers
	}
	out := slices.DeleteFunc(slices.Clone(configured), func(a netip.AddrPort) bool { return a.Addr() == u.own })
	rank := func(a netip.AddrPort) int {
		if at, ok := u.failed[a]; ok && now.Sub(at) < failurePenalty {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(out, func(a, b netip.AddrPort) int { return cmp.Compare(rank(a), rank(b)) })
	return out
}

// read loads the file's resolvers if it has changed. A file that cannot be read leaves the last ones in place.
// The caller holds u.mu.
func (u *upstreams) read() {
	info, err := os.Stat(u.path)
	if err != nil {
		return
	}
	if info.ModTime().Equal(u.modTime) && info.Size() == u.size {
		return
	}
	raw, err := os.ReadFile(u.path)
	if err != nil {
		return
	}
	u.modTime = info.ModTime()
	u.size = info.Size()
	u.servers = nil
	u.failed = map[netip.AddrPort]time.Time{}
	for _, a := range parseResolv(string(raw)).servers {
		u.servers = append(u.servers, netip.AddrPortFrom(a, ports.DNS))
	}
}

// report records whether a resolver answered.
func (u *upstreams) report(a netip.AddrPort, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if ok {
		delete(u.failed, a)
	} else {
		u.failed[a] = time.Now()
	}
}
