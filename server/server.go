package server

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/api/aggregator"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/credentials"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/cluster/upgrades"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/horizontalpodautoscaler"
	"github.com/holt-project/holt/server/controllers/sleepwake"
	"github.com/holt-project/holt/server/diagnosis/status"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/monitoring/alerts/triage"
	"github.com/holt-project/holt/server/monitoring/metrics"
	"github.com/holt-project/holt/server/monitoring/usage"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/sites"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/listener"
	"github.com/holt-project/holt/server/transport/peers"
	"github.com/holt-project/holt/server/transport/serviceclient"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	// handoverTimeout bounds how long a stopping server tries to transfer leadership.
	handoverTimeout = 2 * time.Second
	// lastHandshakeWait bounds how long a stopping server waits for clients that are in the middle of a TLS handshake.
	lastHandshakeWait = 2 * time.Second
)

// service is a loop that runs until its context is canceled.
type service = func(context.Context)

// testHooks let this package's tests change one server in ways that a user cannot. Run passes the zero value.
type testHooks struct {
	// alertsSpeedup shortens the delays of alerts by this factor.
	alertsSpeedup triage.Speedup
}

// Run runs a server until ctx is canceled.
func Run(ctx context.Context, cfg Config) error { return runWithHooks(ctx, cfg, testHooks{}) }

func runWithHooks(ctx context.Context, cfg Config, hooks testHooks) error {
	sleep.Stagger()
	// A restored server gets the ranges of its backup before the validation, because the default ranges may contain the new
	// machine's address.
	if restored, ok := recovery.RestoredRanges(cfg.dir()); ok {
		cfg.SetRanges(restored)
	}
	if err := cfg.validate(); err != nil {
		return err
	}
	issuers, err := oidc.New(cfg.Authentication, Issuer, cfg.Log)
	if err != nil {
		return err
	}
	creds, release, err := credentials.Open(ctx, cfg.self())
	if err != nil {
		return err
	}
	defer release()
	cfg.SetRanges(creds.Ranges) // cfg does not change after this
	observed, err := openObservability(&cfg)
	if err != nil {
		return err
	}
	m, err := openMember(&cfg, creds, issuers, observed.metrics)
	if err != nil {
		return errors.Join(err, observed.close())
	}
	err = serve(ctx, &cfg, creds, m, issuers, observed, hooks)
	return errors.Join(err, m.close(), observed.close())
}

// serve builds the other parts on top of the member, and runs them until ctx is canceled, the API fails, or the cluster
// rejects the server. The caller must close m and observed, whether or not serve fails.
func serve(ctx context.Context, cfg *Config, creds credentials.Credentials, m *member, issuers *oidc.Authenticator,
	observed *observability, hooks testHooks) error {
	c := newClients(ctx, m, cfg.Log)
	defer c.services.Close()
	site := newSites(cfg, m.kinds)
	siteFeed := sitefeed.New(m.store, m.raft.Linearize, site.FeedSources(), cfg.Log)

	// This is the only dependency cycle: the store needs the registry's schema, and the registry finds the custom kinds in
	// the store.
	customKinds := customresources.NewCatalog(m.store, c.services)
	m.kinds.Extend(customKinds.Kinds)

	users := newAccess(m.state(), issuers)
	fields := managedfields.New()
	chain, err := newAdmission(cfg, m.kinds, m.store, m.log(), site, users.authz, fields, c.services)
	if err != nil {
		return err
	}
	if err := cfg.externalIP().Listen(m.port, cfg.Port); err != nil {
		return err
	}
	virtualIP, err := openVirtualIP(cfg, m.port)
	if err != nil {
		return err
	}
	if virtualIP != nil {
		defer virtualIP.Close() // if the address cannot be removed, it expires
	}
	alerter, alertLoop, err := newAlerts(cfg, m, observed.metrics, hooks.alertsSpeedup)
	if err != nil {
		return err
	}
	reporter := status.New(status.Config{
		Name:             cfg.Name,
		Version:          cfg.Version,
		BackupInterval:   cfg.SnapshotInterval,
		HeartbeatTimeout: cfg.HeartbeatTimeout,
		Store:            m.store,
		Raft:             m.raft,
		Keyring:          m.keyring,
		Backups:          m.backups,
		Images:           m.images,
		ImageUploader:    m.imageUploader,
		AlertProblems:    alerter.Problems,
		Holder:           virtualIP,
		VirtualIP:        cfg.VirtualIP,
		Log:              cfg.Log,

		FloatingIPProblems: m.floatingIP.Problems,
		Tunnels:            &m.tunnels,
	})
	plans := newPlans(cfg, m, users.authz, fields, c.services)
	upgrader := upgrades.Handler(upgrades.Config{Process: cfg.Upgrades, Version: cfg.Version, Store: m.store, Raft: m.raft,
		Agents: c.agents, TLS: m.identity.PeerTLS, Log: cfg.Log})
	podLogs := newLogs(cfg, m, users.authz, c.agents)
	reports := newReports(cfg, m, site, reporter, c, podLogs, chain)
	observeApps := newObserver(cfg, m, site, reports.Diagnoses.Observed, c)
	own := newHandlers(cfg, m, site, siteFeed, reports, plans, upgrader, observed.metrics.Handler(cfg.Log), users, c)
	kubeconfig := credentials.NewKubeconfig(cfg.self(), m.store, m.raft.Members)
	renewal := credentials.NewRenewal(cfg.self(), m.store, m.identity, kubeconfig)
	follower := newFollower(cfg, m, renewal)
	own[holtapi.PathRotation] = newRotation(cfg, m, c.agents, users.tokens)
	own[join.PathProgress] = forward.Plain(follower)
	own[holtapi.PathAlerts] = forward.Plain(alerter.Handler())
	// A webhook may itself depend on a sleeping app, so these writes do not pass webhooks.
	waker := sleepwake.NewWaker(m.store.View, m.newWriter(chain.Builtin(), fields))
	waker.OnSurge = c.openLoad.Hurry
	own[appsleep.WakePath] = forward.Plain(waker)
	recordChanges, sampleMetrics := newHistory(cfg, m, c, users.authz, podLogs, own)
	consolePort := newConsolePort(cfg, m, users, own)
	volumeBackups, err := newVolumeBackups(cfg, m, c.agents, users.authz, own)
	if err != nil {
		return err
	}
	keepImages := newRegistry(cfg, m, users.authz, volumeBackups, own)
	trash := newNamespaceTrash(cfg, m, users.authz, own)
	denied, recordDenials := newDenials(cfg, m)
	users.bearers.InvalidPodToken = denied.InvalidToken
	handler, err := newAPI(cfg, m, c, users, chain, fields, own, observed, denied)
	if err != nil {
		return err
	}
	web := listener.NewHTTPServer(handler, cfg.Log)
	defer web.CancelRequests()
	web.Accepts = m.certificateHolder
	web.ConnState = c.agentPool.Track
	web.Tunnels = &m.tunnels

	boot := bootstrap.New(bootstrap.Config{
		Kinds:        m.kinds,
		Store:        m.store,
		Raft:         m.raft,
		Keys:         m.keys,
		SecretsFile:  cfg.dir().Bootstrap(),
		Sites:        !cfg.NoSites,
		NoHistory:    cfg.NoHistory,
		Console:      cfg.Console.Port != 0,
		Encryption:   cfg.PodEncryption,
		ServiceCIDRs: cfg.serviceCIDRs(),
		ServiceIP:    cfg.ranges().APIAddress(),
		Port:         int32(cfg.Port),
		Log:          cfg.Log,
	}, creds.Initial)
	lead := leaderServices(cfg, m, boot, c, site, users.tokens, chain, fields, observed.metrics, volumeBackups, trash, waker, reports.Diagnoses)
	ownAPI, err := client.NewFollowing([]string{cfg.url()}, m.identity.ClientTLS, "holt/"+cfg.Version)
	if err != nil {
		return err
	}
	defer ownAPI.Close()
	tokenFiles := newTokenFiles(cfg, m, ownAPI)
	joiner := &membership.Joiner{
		Name:              cfg.Name,
		Address:           cfg.address(),
		DataDir:           cfg.DataDir,
		Join:              cfg.Join,
		Store:             m.store,
		Raft:              m.raft,
		TLS:               m.identity.ClientTLS,
		CheckCertificate:  renewal.CheckDates,
		UpdateCertificate: renewal.MatchConfig,
		WriteFiles:        func(ctx context.Context) error { return writeAdminFiles(ctx, cfg, boot, kubeconfig, tokenFiles) },
		Ready:             cfg.Ready,
		Log:               cfg.Log,
	}
	gossipPeers := func() []string { return peers.GossipAddresses(m.raft.Members(), m.store.View(), cfg.GossipPort) }

	atStart := []service{
		func(ctx context.Context) { m.gossip.Run(ctx, gossipPeers) },
		func(ctx context.Context) { kernel.FitNeighbours(ctx, m.gossip, cfg.Log) },
		func(ctx context.Context) { m.raft.Lead(ctx, lead) },
		func(ctx context.Context) { m.cutOff.Run(ctx, m.raft) },
		m.keyring.Run,
		c.apiServers.Run,
		c.customMetrics.Run,
		siteFeed.Run,
		issuers.Run,
		reporter.Run,
		alertLoop(reports, volumeBackups),
		customKinds.Run,
		recordChanges,
		keepImages,
		func(ctx context.Context) { storage.ExpireHistory(ctx, m.store) },
		memory.ForServer().Run,
	}
	onceReady := []service{m.backups.Run, renewal.Run, follower.Run, kubeconfig.Run, sampleMetrics, observeApps, recordDenials, consolePort(handler),
		competeFor(virtualIP, m.raft, cfg.GossipPort, credentials.CreationTime(creds.Trust())), m.floatingIP.Hold}
	if !cfg.NoControllers { // a restore drill must not change the state that it checks
		onceReady = append(onceReady, tokenFiles.Run)
	}
	return runServices(ctx, m, web, joiner, atStart, onceReady, cfg.Log)
}

// runServices runs the services and the API, and stops them without failing a write. The services outlive ctx, because
// the transfer of leadership and the last requests need them.
func runServices(ctx context.Context, m *member, web *listener.HTTPServer, joiner *membership.Joiner,
	atStart, onceReady []service, log *slog.Logger) (err error) {
	running, cancel := context.WithCancel(context.Background())
	defer cancel()
	var wg sync.WaitGroup
	for _, run := range atStart {
		wg.Go(func() { run(running) })
	}
	failed := make(chan error, 2)
	wg.Go(func() {
		if err := joiner.Run(running, onceReady...); err != nil {
			failed <- err
		}
	})
	wg.Go(func() { failed <- web.Serve(m.port.API()) })
	select {
	case <-ctx.Done():
		stepDown(m.raft, m.port, log)
		web.SendClientsAway()
	case err = <-failed:
		if errors.Is(err, join.ErrRefused) { // leave gossip, so that a new server can take the name right away
			err = errors.Join(err, m.gossip.Leave())
		}
	}
	cancel()
	web.Shutdown()
	wg.Wait()
	return ignoreServerClosed(err)
}

// stepDown transfers leadership and then stops accepting connections. Writes that arrive in between are forwarded to the next
// leader. A step that fails is only logged, because the server stops either way.
func stepDown(raft *consensus.Server, port *listener.Listener, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), handoverTimeout)
	defer cancel()
	if err := raft.TransferLeadership(ctx); err != nil {
		log.Warn("cannot transfer leadership", "error", err)
	}
	if err := port.Refuse(); err != nil {
		log.Warn("cannot stop accepting connections", "error", err)
	}
	// If this wait times out, the server stops without finishing the remaining handshakes.
	port.AwaitHandshakes(lastHandshakeWait)
}

// ignoreServerClosed drops the error of a deliberate shutdown.
func ignoreServerClosed(err error) error {
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// clients reach agents, webhooks and other API servers.
type clients struct {
	agentPool peers.AgentPool
	agents    *peers.Agents
	// services reaches webhooks and other API servers, through the agents.
	services   *serviceclient.Pool
	apiServers *aggregator.Aggregator
	// customMetrics reads the metrics of other API servers for the autoscaler. purger deletes their objects in a namespace.
	customMetrics *horizontalpodautoscaler.Fetcher
	purger        *aggregator.Purger
	// collector gathers what the agents measure.
	collector *collector.Collector
	// openLoad follows the open requests and connections for the autoscaler.
	openLoad *horizontalpodautoscaler.Follower
	// usage presents the CPU and memory use of nodes and pods.
	usage *usage.Gatherer
}

func newClients(ctx context.Context, m *member, log *slog.Logger) *clients {
	agentPool := peers.NewAgentPool(m.gossip, m.raft, &m.tunnels)
	agents := m.agents(peers.Transport(m.identity.PeerTLS))
	services := serviceclient.New(m.store.View, agents)
	apiServers := aggregator.New(m.store, m.kinds, services, log)
	measured := collector.New(ctx, m.agents(peers.PollingTransport(m.identity.PeerTLS)), m.store.View, log)
	return &clients{
		agentPool:     agentPool,
		agents:        agents,
		services:      services,
		apiServers:    apiServers,
		customMetrics: horizontalpodautoscaler.NewFetcher(apiServers),
		purger:        aggregator.NewPurger(apiServers),
		collector:     measured,
		openLoad:      horizontalpodautoscaler.NewFollower(measured),
		usage:         usage.New(measured),
	}
}

func newSites(cfg *Config, reg *kinds.Registry) sites.Sites {
	return sites.Sites{Off: cfg.NoSites, Gateways: gateway.Config{Kinds: reg, Reader: new(gateway.Reader),
		Ranges: cfg.LoadBalancerRanges, NoLoadBalancers: cfg.NoLoadBalancers, Reserved: reservedPorts(cfg), ConsolePort: cfg.Console.Port}}
}

// observability holds a server's metrics and audit log.
type observability struct {
	metrics *metrics.Set
	audit   *audit.Log // nil without an audit log
}

// openObservability creates the metrics and opens the audit log, if one is configured.
func openObservability(c *Config) (*observability, error) {
	o := &observability{metrics: metrics.New(c.Version)}
	if c.AuditLog.Path == "" {
		return o, nil
	}
	policy := audit.Default()
	var err error
	if c.AuditPolicyFile != "" {
		policy, err = audit.Load(c.AuditPolicyFile)
		if err != nil {
			return nil, err
		}
	}
	o.audit, err = audit.Open(policy, c.AuditLog, c.Log)
	if err != nil {
		return nil, err
	}
	return o, nil
}

// auditor returns the audit log, or a nil interface if there is none.
func (o *observability) auditor() api.Auditor {
	if o.audit == nil {
		return nil
	}
	return o.audit
}

// register adds the collectors that are read at each scrape.
func (o *observability) register(m *member, c *clients, load func() api.Load) error {
	l := metrics.Load{API: load}
	if o.audit != nil {
		l.Audit = o.audit.Stats
	}
	if err := o.metrics.Register(metrics.NewState(m.store, m.kinds, m.raft)); err != nil {
		return err
	}
	if err := o.metrics.Register(l); err != nil {
		return err
	}
	if err := o.metrics.Register(metrics.Certificates(m.identity)); err != nil {
		return err
	}
	return o.metrics.Register(c.apiServers)
}

func (o *observability) close() error {
	if o.audit == nil {
		return nil
	}
	return o.audit.Close()
}
