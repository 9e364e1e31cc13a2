//go:build linux

package networkpolicy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/netpolicy"
	"github.com/holt-project/holt/internal/sleep"
)

// Config describes the node.
type Config struct {
	NodeIPs  dualstack.Addrs
	PodCIDRs []netip.Prefix
	DNS      netip.Addr
	// ProxyMark is the packet mark bit that identifies packets on their way to the proxy.
	ProxyMark uint32
	// Transact runs one transaction of nftables.
	Transact func(build func(*nftables.Conn) error) error
	// MissRule, unless nil, returns the rule that logs a dropped connection, or nil.
	MissRule func() exprs
	// LocalPods returns the node's pods by the name of their link.
	LocalPods func() map[string]LocalPod
	// WatchPeers is called when the first policy appears. It starts a watch that calls SetNamespace, SetPeer and
	// PeersListed. None of these calls may happen after stop returns.
	WatchPeers func(*Enforcer) (stop func())
	// Enter runs f on a thread of the node's network namespace. Nil means the process's own.
	Enter func(f func() error) error
}

// ErrIncomplete means that the initial lists have not arrived from the API yet. The kernel keeps its current rules
// meanwhile.
var ErrIncomplete = errors.New("the node has not yet read the cluster's NetworkPolicies")

// The modes of an Enforcer.
const (
	idle      int32 = iota // there is no table
	inherited              // the previous agent's table is in use, so the proxies permit only local pods that it does not isolate
	enforcing
)

// Enforcer keeps one node's rules. Create it with New.
type Enforcer struct {
	cfg   Config
	log   *slog.Logger
	mode  atomic.Int32
	wake  chan struct{}
	ready chan struct{}

	changed chan struct{}

	failure atomic.Pointer[error]

	isolated *isolatedLinks // nil unless New has read a table

	queueMu sync.Mutex
	queue   []func()

	// tableMu guards the ruleset's table, and must be locked before mu. A transaction holds only tableMu, so the model
	// can change while it runs.
	tableMu sync.Mutex

	// A writer of the model holds mu and modelMu, and a reader holds either.
	modelMu sync.RWMutex
	model   *netpolicy.Model
	open    openPods // decides in place of the model while the table is inherited

	mu           sync.Mutex // guards what follows
	destinations map[destination][]netip.AddrPort
	localPods    map[string]LocalPod
	ruleset      *ruleset // nil without a table; a writer holds tableMu too
	stopPeers    func()   // nil unless peers are watched

	policiesListed, peersListed, podsCurrent bool
}

// New returns an enforcer that leaves the kernel alone until PoliciesListed.
func New(cfg Config, log *slog.Logger) (*Enforcer, error) {
	if cfg.Enter == nil {
		cfg.Enter = func(f func() error) error { return f() }
	}
	e := &Enforcer{
		cfg:          cfg,
		log:          log,
		wake:         make(chan struct{}, 1),
		ready:        make(chan struct{}),
		changed:      make(chan struct{}, 1),
		model:        netpolicy.NewModel(cfg.PodCIDRs),
		destinations: map[destination][]netip.AddrPort{},
	}
	e.failure.Store(new(error))
	e.model.SetDNS(cfg.DNS)

	var exists bool
	err := cfg.Enter(func() (err error) {
		exists, err = tableExists(&nftables.Conn{})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look for the nftables table %s: %w", TableName, err)
	}
	if !exists {
		close(e.ready)
		return e, nil
	}

	e.mode.Store(inherited)
	err = cfg.Enter(func() (err error) {
		e.isolated, err = readIsolatedLinks(&nftables.Conn{})
		return err
	})
	if err != nil {
		// This is not fatal, because the inherited table keeps enforcing the policies.
		log.Warn("host ports will refuse connections until the NetworkPolicies have been loaded from a server", "error", err)
	}
	return e, nil
}

// Ready is closed once Permits stops relying on the previous agent's table, which has no information about other nodes'
// pods.
func (e *Enforcer) Ready() <-chan struct{} { return e.ready }

func (e *Enforcer) setMode(mode int32) {
	if e.mode.Swap(mode) == inherited {
		close(e.ready)
	}
}

// Permits reports whether the proxy may connect this client to this backend. The node itself has no privilege here.
func (e *Enforcer) Permits(client netip.Addr, protocol uint8, backend netip.AddrPort) bool {
	if client.IsLoopback() {
		client = e.cfg.NodeIPs.For(client)
	}
	return e.permits(client, protocol, backend, false)
}

// PermitsSite reports whether this node may send requests of Ingresses and Gateways to the backend.
func (e *Enforcer) PermitsSite(backend netip.AddrPort) bool {
	return e.permits(e.cfg.NodeIPs.For(backend.Addr()), unix.IPPROTO_TCP, backend, true)
}

// Changed gets a value whenever the answers of PermitsSite may have changed. It is for one receiver.
func (e *Enforcer) Changed() <-chan struct{} { return e.changed }

func (e *Enforcer) noteChange() {
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

func (e *Enforcer) permits(client netip.Addr, protocol uint8, backend netip.AddrPort, site bool) bool {
	mode := e.mode.Load()
	if mode == idle {
		return true
	}
	e.modelMu.RLock()
	defer e.modelMu.RUnlock()
	if mode == inherited {
		backendIsOpen := e.open[backend.Addr()][netpolicy.Ingress]
		clientIsOpen := !e.model.IsLocal(client) || e.open[client][netpolicy.Egress]
		return backendIsOpen && clientIsOpen
	}
	return e.model.Permits(client, protocol, backend, site)
}

// Run applies the changes until ctx ends. If a change fails, it logs the error and tries again after retryDelay.
func (e *Enforcer) Run(ctx context.Context) {
	const (
		batchDelay = 5 * time.Millisecond
		retryDelay = time.Second
		sweepDelay = time.Second
	)
	var sweep <-chan time.Time
	var expected lateReplies
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweep:
			sweep = nil
			// A failure is logged, and is not retried.
			expected = e.forgetRemotePods(expected)
			if len(expected) > 0 {
				sweep = time.After(sweepDelay)
			}
			continue
		case <-e.wake:
		}
		delay := batchDelay
		if err := e.Sync(); err != nil && !errors.Is(err, ErrIncomplete) {
			e.log.Error("cannot apply a NetworkPolicy change; retrying", "error", err)
			delay = retryDelay
			e.PodsChanged()
		}
		if sweep == nil && e.mode.Load() == enforcing {
			sweep = time.After(sweepDelay)
		}
		sleep.For(ctx, delay)
	}
}

// Sync applies the queued changes now. It returns ErrIncomplete without writing to the kernel. Any other outcome is also
// stored in e.failure, along with the namespaces that exceed a limit, which do not make Sync fail. A failure of forget to
// delete tracked connections is only logged.
func (e *Enforcer) Sync() error {
	e.tableMu.Lock()
	defer e.tableMu.Unlock()
	err := e.updateRuleset()
	if errors.Is(err, ErrIncomplete) {
		return err
	}
	// From here on, updateRuleset can only have failed to delete the table. The ruleset is nil then, so err is kept.
	var excess error
	if e.ruleset != nil {
		err = e.ruleset.table.commit(e.cfg.Transact)
		excess = e.ruleset.excess()
		// This runs even after an error, because pods without policies still start. The new pod has not started yet, so it
		// cannot have asked for a reply that arrives late.
		e.forget(e.ruleset.staleLocal, nil)
	}
	if err != nil {
		err = fmt.Errorf("write the nftables table %s: %w", TableName, err)
	}
	e.failure.Store(new(errors.Join(err, excess)))
	return err
}

// Failure returns an error if the last Sync left some policies out of the kernel, and nil otherwise.
func (e *Enforcer) Failure() error { return *e.failure.Load() }

// updateRuleset applies the queued changes to the model and the ruleset. If no policy is left, it removes the ruleset and
// the table. The caller holds tableMu.
func (e *Enforcer) updateRuleset() error {
	defer e.noteChange()
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.model.ClearTouched() // a new ruleset reads the whole model
	if err := e.updateModel(); err != nil {
		return err
	}
	if !e.model.HasPolicies() {
		return e.stop()
	}
	if e.ruleset == nil {
		e.ruleset = newRuleset(e.cfg, e.model, e.destinations)
	}
	e.ruleset.update()
	return nil
}

// syncModel applies the queued changes to Permits, and does not wait for a transaction.
func (e *Enforcer) syncModel() error {
	defer e.noteChange()
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.updateModel()
}

// updateModel applies the queued changes to the model. The only error that it returns is ErrIncomplete. The caller holds
// mu.
func (e *Enforcer) updateModel() error {
	e.queueMu.Lock()
	queue := e.queue
	e.queue = nil
	e.queueMu.Unlock()
	for _, change := range queue {
		e.modelMu.Lock()
		change()
		e.modelMu.Unlock()
	}

	if e.model.HasPolicies() && e.stopPeers == nil {
		e.stopPeers = e.cfg.WatchPeers(e)
	}
	waitingForPeers := e.model.HasPolicies() && !e.peersListed
	if !e.policiesListed || waitingForPeers {
		e.followInheritedTable()
		return ErrIncomplete
	}
	if !e.model.HasPolicies() {
		return nil
	}
	if !e.podsCurrent {
		e.setLocalPods(e.cfg.LocalPods())
		e.podsCurrent = true
	}
	e.setMode(enforcing)
	return nil
}

// followInheritedTable keeps the host ports of static pods working without a server.
func (e *Enforcer) followInheritedTable() {
	if e.isolated == nil || e.mode.Load() != inherited {
		return
	}
	open := e.isolated.openPods(e.cfg.LocalPods())
	e.modelMu.Lock()
	defer e.modelMu.Unlock()
	e.open = open
}

// stop deletes the table and stops watching peers, once the last policy is gone. If the table cannot be deleted, the watch
// keeps running, and the next call tries again.
func (e *Enforcer) stop() error {
	e.ruleset = nil
	if e.mode.Load() != idle {
		if err := e.cfg.Transact(func(c *nftables.Conn) error {
			deleteTable(c)
			return nil
		}); err != nil {
			return err
		}
		e.setMode(idle)
	}
	if e.stopPeers != nil {
		e.stopPeers()
		e.stopPeers = nil
		e.enqueue(func() { // queued, so that it runs after the watch's last changes
			e.peersListed = false
			e.model.ForgetPeers()
		})
	}
	return nil
}

// forgetRemotePods deletes the tracked connections of other nodes' former pods. It is separate from Sync because it is
// slow: it reads all of the node's tracked connections. It returns the argument for the next call.
func (e *Enforcer) forgetRemotePods(expected lateReplies) lateReplies {
	var stale addrSet
	e.mu.Lock()
	if e.ruleset != nil {
		stale = e.ruleset.staleRemote
		e.ruleset.staleRemote = addrSet{}
	}
	e.mu.Unlock()
	return e.forget(stale, expected)
}

// forget deletes the tracked connections of the addresses and empties the set. It also deletes the connections that the
// expected replies have opened, and returns the replies that may still come. A failure is logged and not retried.
func (e *Enforcer) forget(stale addrSet, expected lateReplies) lateReplies {
	sweep := conntrackSweep{stale: stale, expected: expected}
	if err := e.cfg.Enter(sweep.run); err != nil {
		e.log.Warn("cannot delete the tracked connections of former pods; check that the kernel has nf_conntrack_netlink", "error", err)
	}
	clear(stale)
	return sweep.next
}

// knows reports whether the model has exactly these policies of the namespace.
func (e *Enforcer) knows(namespace string, policies []networkingv1.NetworkPolicy) bool {
	want := map[string]string{}
	for i := range policies {
		want[policies[i].Name] = netpolicy.PolicyID(&policies[i])
	}
	e.modelMu.RLock()
	defer e.modelMu.RUnlock()
	return e.model.HasExactly(namespace, want)
}

// selects reports whether a policy selects the pod.
func (e *Enforcer) selects(pod *corev1.Pod) bool {
	e.modelMu.RLock()
	defer e.modelMu.RUnlock()
	return e.model.Selects(pod)
}

// Repair writes the table again if another program has changed it. A table that cannot be read counts as changed. If the
// write fails, the next call tries again.
func (e *Enforcer) Repair(read *nftables.Conn) (restored bool, err error) {
	e.tableMu.Lock()
	defer e.tableMu.Unlock()
	if e.ruleset == nil {
		return false, nil
	}
	if e.ruleset.table.installed && e.ruleset.table.intact(read) {
		return false, nil
	}
	e.ruleset.table.installed = false
	err = e.ruleset.table.commit(e.cfg.Transact)
	return err == nil, err
}
