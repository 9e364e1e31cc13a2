package sites

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/sites/external"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// findingsInterval is the minimum time between two changes of the findings, because every agent watches the Nodes.
	findingsInterval = 5 * time.Second
	// firstLookupTimeout bounds how long the first table waits for the addresses of its ExternalNames.
	firstLookupTimeout = time.Second
	minReviewDelay     = 2 * time.Millisecond
)

// externals follows the hosts of ExternalNames and auth-urls. It keeps their allowed addresses current, and reports the
// hosts that it blocks. It does nothing until a site uses such a host.
type externals struct {
	cfg      Config
	reporter *reporter
	guard    *externalGuard
	// changed gets a value when takeChanged has keys.
	changed chan struct{}
	wake    chan struct{}

	mu       sync.Mutex
	backends map[routing.EndpointsKey]*externalBackend
	others   map[external.Target]bool // the auth-urls, and the pending targets of the record
	lookups  lookups
}

// externalBackend is a port of an ExternalName Service.
type externalBackend struct {
	target external.Target
	addrs  []netip.AddrPort
	// resolved is set once addrs come from a completed lookup. changed is set until takeChanged has returned them.
	resolved, changed bool
}

func newExternals(cfg Config, r *reporter) *externals {
	x := &externals{cfg: cfg, reporter: r, guard: newExternalGuard(cfg), changed: make(chan struct{}, 1), wake: make(chan struct{}, 1),
		backends: map[routing.EndpointsKey]*externalBackend{}}
	x.lookups = lookups{lookup: cfg.Guard.Lookup, log: cfg.Log, answered: func() { signal(x.wake) }}
	return x
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// configure takes the feed's settings and record, and a new table.
func (x *externals) configure(in *input, t *routing.Table) {
	// Even with an error, the record holds the valid entries, so go on with those.
	record, err := external.ParseRecord(feed.Get[corev1.ConfigMap](in.objects, "configmaps", external.RecordNamespace, external.RecordName))
	if err != nil {
		x.cfg.Log.Warn("ignoring invalid entries in the ConfigMap that lists external hosts", "error", err)
	}
	x.guard.configure(in.settings.PrivateBackends, record, t)
	others := map[external.Target]bool{}
	for host, rule := range routing.Rules(t.Listeners) {
		if target, ok := external.OfURL(rule, host); ok {
			others[target] = true
		}
	}
	if record != nil {
		for target := range record.Kept {
			if record.Pending(target) {
				others[target] = true
			}
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.backends)+len(x.others)+len(others) > 0 {
		signal(x.wake)
	}
	x.others = others
}

// follow starts resolving a target for an endpoints key, and returns the addresses that are known so far.
func (x *externals) follow(key routing.EndpointsKey, t external.Target) []netip.AddrPort {
	x.mu.Lock()
	defer x.mu.Unlock()
	if b := x.backends[key]; b == nil || b.target != t {
		x.backends[key] = &externalBackend{target: t}
		signal(x.wake)
	}
	return x.backends[key].addrs
}

// forget undoes follow.
func (x *externals) forget(key routing.EndpointsKey) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.backends[key] != nil {
		delete(x.backends, key)
		signal(x.wake)
	}
}

// takeChanged returns the addresses that have changed since the last call. It also reports whether all keys are resolved.
func (x *externals) takeChanged() (changed map[routing.EndpointsKey][]netip.AddrPort, complete bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	changed = map[routing.EndpointsKey][]netip.AddrPort{}
	complete = true
	for key, b := range x.backends {
		if b.changed {
			changed[key] = b.addrs
			b.changed = false
		}
		complete = complete && b.resolved
	}
	return changed, complete
}

// run reviews the targets after each change and each lookup, until ctx is done. It uses at most a tenth of a CPU.
func (x *externals) run(ctx context.Context) {
	defer x.lookups.wg.Wait()
	select {
	case <-x.wake:
	case <-ctx.Done():
		return
	}
	x.lookups.wg.Go(func() { x.guard.followCluster(ctx, func() { signal(x.wake) }) })
	var nextFindings time.Time
	for x.guard.await(ctx) == nil && ctx.Err() == nil {
		began := time.Now()
		findings := x.review(ctx)
		var again <-chan time.Time
		if wait := time.Until(nextFindings); wait > 0 {
			again = time.After(wait)
		} else if x.reporter.setFindings(findings) {
			nextFindings = time.Now().Add(findingsInterval)
		}
		sleep.For(ctx, max(minReviewDelay, 9*time.Since(began))) // nine parts of rest for one part of work
		select {
		case <-x.wake:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// review starts and stops lookups, and checks their latest results against the guard.
func (x *externals) review(ctx context.Context) (f external.Findings) {
	x.mu.Lock()
	defer x.mu.Unlock()
	targets := map[external.Target]bool{}
	maps.Copy(targets, x.others)
	for _, b := range x.backends {
		targets[b.target] = true
	}
	decisions := map[external.Target]decision{}
	refused := []external.Target{}
	resolved := []external.Target{}
	for t, addrs := range x.lookups.update(ctx, targets) {
		d := x.guard.decide(t, addrs, x.guard.tableHasPort(t.Port))
		decisions[t] = d
		if len(d.allowed) == 0 && len(addrs) > 0 {
			refused = append(refused, t)
		}
		if d.pending {
			resolved = append(resolved, t)
		}
	}
	for _, b := range x.backends {
		d, known := decisions[b.target]
		if addrs := oneFamily(d.allowed); known && (!b.resolved || !slices.Equal(addrs, b.addrs)) {
			b.addrs = addrs
			b.resolved = true
			b.changed = true
			signal(x.changed)
		}
	}
	for _, t := range external.First(external.MaxFindings, slices.Values(refused)) {
		f.Refused = append(f.Refused, decisions[t].refusal)
	}
	for _, t := range external.First(external.MaxFindings, slices.Values(resolved)) {
		private := slices.SortedFunc(slices.Values(decisions[t].private), netip.Addr.Compare)
		f.Resolved = append(f.Resolved, external.Answer{Target: t, Addresses: private[:min(len(private), external.MaxKeptAddresses)]})
	}
	f.Unresolved = external.First(external.MaxFindings, x.lookups.unresolved)
	return f
}

// oneFamily returns, sorted, the addresses that have the same IP family as the first one. The resolver lists a family that
// this machine can reach first.
func oneFamily(addrs []netip.AddrPort) []netip.AddrPort {
	same := slices.DeleteFunc(slices.Clone(addrs), func(a netip.AddrPort) bool { return a.Addr().Is4() != addrs[0].Addr().Is4() })
	slices.SortFunc(same, netip.AddrPort.Compare)
	return same
}

// dial connects to the host of a namespace's auth-url. It resolves the host itself, so that it dials exactly the addresses
// that the guard has allowed.
func (x *externals) dial(ctx context.Context, namespace, address string) (net.Conn, error) {
	t, ok := external.NewTarget(namespace, external.AuthURL, address)
	if !ok {
		return nil, fmt.Errorf("%q is not in the form HOST:PORT", address)
	}
	if err := x.guard.await(ctx); err != nil {
		return nil, err
	}
	addrs, err := x.cfg.Guard.Lookup(ctx, "ip", t.Host)
	if err != nil {
		return nil, err
	}
	// awaitPort also returns false if ctx is done, and the port then counts as not served.
	servesPort := x.guard.tableHasPort(t.Port) && x.reporter.awaitPort(ctx, t.Port)
	d := x.guard.decide(t, addrs, servesPort)
	if len(d.allowed) == 0 {
		return nil, fmt.Errorf("%s resolves only to addresses that sites may not connect to (%v): run holt why on the Ingress", address, addrs)
	}
	var errs error
	for _, to := range d.allowed {
		conn, err := x.cfg.Dial(ctx, "tcp", to.String())
		if err == nil {
			return conn, nil
		}
		errs = errors.Join(errs, err)
	}
	return nil, errs
}
