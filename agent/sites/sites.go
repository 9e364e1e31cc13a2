package sites

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/agent/sites/siteprocess"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/routing"
)

// retryInterval is how often a blocked port or a failed report is tried again.
const retryInterval = time.Second

// API reaches the servers.
type API interface {
	Stream(context.Context, client.Request) (io.ReadCloser, error)
	Do(ctx context.Context, r client.Request, out any) error
}

// Config holds the inputs that the agent gives the sites.
type Config struct {
	NodeName string
	API      API
	Services *servicefeed.Feed
	// Node returns this agent's Node, or nil.
	Node func() *corev1.Node
	// Pods returns the node's pods.
	Pods func() []*corev1.Pod
	// Synced are closed once Node, Pods and Guard know the cluster.
	Synced []<-chan struct{}
	Guard  Guard
	// Inherited are the sockets that the previous agent has stored.
	Inherited map[string]*os.File
	// Listen opens a port on all addresses.
	Listen func(port uint16) (net.Listener, error)
	// Intercept replaces the set of addresses whose connections are passed to accept. These addresses are not assigned to
	// any interface.
	Intercept func(addrs []netip.AddrPort, accept func(net.Conn))
	// Launch starts the process that serves the sites.
	Launch siteprocess.Launch
	// Dial connects to an address of a URL that Guard allows. The process dials endpoints itself.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Permits reports whether network policies let sites reach a backend.
	Permits func(backend netip.AddrPort) bool
	// PermitsChanged gets a value when the answers of Permits may have changed.
	PermitsChanged <-chan struct{}
	// TuneMemory runs from the first site until its context is done.
	TuneMemory func(context.Context)
	// Wake is called while requests wait for a sleeping app. It must not block, and may be nil.
	Wake func(appsleep.WakeRequest)
	// Silence knows which nodes do not respond.
	Silence siteprocess.Silence
	// Warn records an Event about the node.
	Warn      func(reason, message string)
	AccessLog io.Writer
	Log       *slog.Logger
}

// Sites serves the sites of a node.
type Sites struct {
	cfg       Config
	process   process
	progress  progress
	reporter  *reporter
	externals *externals
	// restarted gets a value when a process has started serving or has exited.
	restarted chan struct{}

	objects  feed.Objects
	sources  []source
	ports    *portSockets
	dataPath *dataPath
	services chan []servicefeed.Entry
	ready    chan struct{}
	wg       sync.WaitGroup
}

// New returns the sites of a node. Nothing is opened until Run is called.
func New(cfg Config) *Sites {
	s := &Sites{cfg: cfg, reporter: newReporter(cfg), services: make(chan []servicefeed.Entry)}
	s.externals = newExternals(cfg, s.reporter)
	s.ready = make(chan struct{})
	s.sources = newSources()
	s.ports = newPorts(cfg, &s.process)
	s.restarted = make(chan struct{}, 1)
	s.process.cfg = siteprocess.Config{
		Launch:       cfg.Launch,
		Permits:      cfg.Permits,
		Warn:         cfg.Warn,
		Wake:         cfg.Wake,
		Silence:      cfg.Silence,
		AccessLog:    cfg.AccessLog,
		Log:          cfg.Log,
		DialExternal: s.externals.dial,
		Changed:      func() { signal(s.restarted) },
	}
	return s
}

// Ready is closed once the first objects have been applied.
func (s *Sites) Ready() <-chan struct{} { return s.ready }

// Serves waits for the site process, and reports whether it has applied all changes. It is true on a node without sites.
func (s *Sites) Serves(ctx context.Context) bool { return s.process.flush(ctx) }

// Run serves until ctx is done. Then it removes the node from the status of Ingresses and Gateways, stops accepting
// connections, and finishes the requests in flight.
func (s *Sites) Run(ctx context.Context) {
	defer s.stop()
	batches := make(chan feed.Batch, 16)
	s.wg.Go(func() { follow(ctx, s.cfg.API, batches, s.cfg.Log) })
	s.wg.Go(func() { s.reporter.run(ctx) })
	s.wg.Go(func() { s.externals.run(ctx) })
	markReady := sync.OnceFunc(func() { close(s.ready) })
	var retry <-chan time.Time
	var revision uint64
	for {
		select {
		case b := <-batches:
			changed := s.applyBatch(b)
			for len(batches) > 0 {
				b = <-batches
				changed = s.applyBatch(b) || changed
			}
			if changed && !s.update(ctx) {
				continue
			}
			revision = b.Revision
			s.confirm(ctx, revision)
			markReady()
		case <-s.restarted:
			s.confirm(ctx, revision)
			s.reporter.set(s.ports.sync())
		case <-s.cfg.PermitsChanged:
			if p := s.process.Load(); p != nil {
				p.PermitsChanged()
			}
		case entries := <-s.services:
			s.dataPath.endpoints.update(entries)
			if s.ports.updateServices(entries) {
				s.reporter.set(s.ports.sync())
			}
		case <-s.externals.changed:
			s.dataPath.endpoints.updateExternal()
		case <-retry:
			retry = nil
			s.reporter.set(s.ports.sync())
		case <-ctx.Done():
			return
		}
		if retry == nil && len(s.ports.blocked) > 0 {
			retry = time.After(retryInterval)
		}
	}
}

// confirm publishes a revision once the process has applied it. The leader relies on this to know that the node answers the
// ACME challenges of that revision.
func (s *Sites) confirm(ctx context.Context, revision uint64) {
	if s.process.flush(ctx) {
		s.progress.set(revision)
	}
}

func (s *Sites) applyBatch(b feed.Batch) (changed bool) {
	s.objects.Apply(b)
	return b.Replace || len(b.Changes) > 0
}

// update translates the objects and applies the new table. It returns false if ctx is done before the first table can be
// applied.
func (s *Sites) update(ctx context.Context) bool {
	// Even with an error, settings holds the valid values, so go on with those.
	settings, err := feed.ParseSettings(feed.Get[corev1.ConfigMap](&s.objects, "configmaps", feed.SettingsNamespace, feed.SettingsName))
	if err != nil {
		s.cfg.Log.Warn("ignoring invalid settings in the holt-sites ConfigMap", "error", err)
	}
	in := &input{objects: &s.objects, settings: settings}
	table := &routing.Table{}
	for _, add := range s.sources {
		add(in, table)
	}
	s.externals.configure(in, table)
	needsStart := s.dataPath == nil && len(table.Listeners) > 0
	if needsStart && !s.start(ctx) { // start fails only if ctx is done
		return false
	}
	if s.dataPath != nil {
		s.dataPath.set(in, table)
	}
	s.ports.want(table)
	report := s.ports.sync() // a port that cannot be opened is reported as blocked
	// Flush before reporting, so that a port reported as open has its routes, and one reported as closed is free.
	// If the process is down, flush gives up, and the next process gets the changes when it starts.
	s.process.flush(ctx)
	s.reporter.set(report)
	if len(table.Listeners) == 0 {
		s.process.stop()
	}
	return true
}

// start creates the data path. It first waits for all Services and pods, so that no request fails for lack of endpoints and
// no port is taken from a load balancer or a pod. It returns false if ctx is done.
func (s *Sites) start(ctx context.Context) bool {
	s.wg.Go(func() { s.cfg.TuneMemory(ctx) })
	s.wg.Go(func() {
		s.cfg.Services.Follow(ctx, func(entries []servicefeed.Entry) { send(ctx, s.services, entries) })
	})
	select {
	case entries := <-s.services:
		s.ports.updateServices(entries)
	case <-ctx.Done():
	}
	for _, synced := range s.cfg.Synced {
		select {
		case <-synced:
		case <-ctx.Done():
		}
	}
	s.dataPath = &dataPath{&s.process, newEndpoints(s.cfg.Services, s.externals, &s.process)}
	return ctx.Err() == nil
}

func (s *Sites) stop() {
	s.wg.Wait()
	s.reporter.leave()
	s.ports.handOver()
	s.process.stop()
	s.process.running.Wait()
}

// Describe describes nothing, because the metrics appear with the first site.
func (s *Sites) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s *Sites) Collect(out chan<- prometheus.Metric) {
	if p := s.process.Load(); p != nil {
		p.Collect(out)
	}
}

// Counters returns the requests of all routes that the node serves.
func (s *Sites) Counters() ([]nodestats.Counter, error) {
	if p := s.process.Load(); p != nil {
		return p.Counters()
	}
	return nil, nil
}

// EndpointCounters returns the requests that the node has sent to each endpoint in a namespace.
func (s *Sites) EndpointCounters(namespace string) ([]nodestats.Counter, error) {
	if p := s.process.Load(); p != nil {
		return p.EndpointCounters(namespace)
	}
	return nil, nil
}

// Check sends Holt's own requests to the sites of a namespace.
func (s *Sites) Check(check nodestats.Check) ([]nodestats.CheckResult, error) {
	if p := s.process.Load(); p != nil {
		return p.Check(check)
	}
	return nil, nil
}

// Activity returns how much the sites use each target. An entry is nil if they do not use the target at all.
func (s *Sites) Activity(targets []appsleep.Target) ([]*appsleep.Activity, error) {
	if p := s.process.Load(); p != nil {
		return p.Activity(targets)
	}
	return nil, nil
}

func send[T any](ctx context.Context, c chan<- T, value T) {
	select {
	case c <- value:
	case <-ctx.Done():
	}
}
