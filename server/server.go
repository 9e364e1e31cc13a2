package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/memory"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/api/discovery"
	"github.com/holt-project/holt/server/api/openapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/auth/rbac"
	"github.com/holt-project/holt/server/auth/review"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/keyring"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/listener"
	"github.com/holt-project/holt/server/managedfields"
	"github.com/holt-project/holt/server/membership"
	"github.com/holt-project/holt/server/metrics"
	"github.com/holt-project/holt/server/overview"
	"github.com/holt-project/holt/server/plan"
	"github.com/holt-project/holt/server/serviceclient"
	"github.com/holt-project/holt/server/sites/sitefeed"
	"github.com/holt-project/holt/server/storage"
	"github.com/holt-project/holt/server/usage"
)

// Bounds of the HTTP server.
const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 64 << 10
	shutdownTimeout   = 3 * time.Second
	closeTimeout      = 5 * time.Second
)

// server is the wired process.
type server struct {
	cfg      *Config
	creds    credentials
	kinds    *kinds.Registry
	store    *fsm.Store
	listener *listener.Listener
	raft     *consensus.Server
	pool     *gossip.Pool
	nodes    agentPool
	gateways gateway.Reader
	// keys encrypt the Raft log and snapshots. keyring rotates them.
	keys    *encryption.Holder
	keyring *keyring.Manager
	backups backups

	speed     machineSpeed
	virtualIP virtualIP
	// admission checks the writes of clients and of controllers.
	admission     admission.Chain
	fields        *managedfields.Tracker
	observability *observability
	// tokens makes the tokens of service accounts.
	tokens *tokens.Authority
	oidc   *oidc.Authenticator
	agents *agents
	// services reaches webhooks and other API servers.
	services    *serviceclient.Pool
	aggregation aggregation
	// usage gathers the CPU and memory use of nodes and pods.
	sites *sitefeed.Feed
	usage *usage.Gatherer
	// identity holds the current certificate. client dials servers with it, and peer dials servers and agents.
	identity     *pki.Holder
	client, peer *tls.Config
	kubeconfig   *adminKubeconfig
	// initial holds the secrets of a new cluster until they are in the store. It is nil otherwise.
	initial atomic.Pointer[initialCluster]
}

// Run runs a server until ctx ends.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	issuers, err := oidc.New(cfg.Authentication, Issuer, cfg.Log)
	if err != nil {
		return err
	}
	release, err := datadir.Lock(cfg.DataDir, "server")
	if err != nil {
		return err
	}
	defer release()
	if err := checkRestoreFinished(&cfg); err != nil {
		return err
	}
	creds, err := cfg.load(ctx)
	if err != nil {
		return err
	}
	s := &server{cfg: &cfg, creds: creds, kinds: kinds.Builtin(), fields: managedfields.New(), keys: encryption.NewHolder(creds.ring),
		tokens: tokens.NewAuthority(Issuer, time.Now), oidc: issuers}
	s.initial.Store(creds.initial)
	s.store = fsm.New(s.kinds.Schema(), 0)
	if s.observability, err = openObservability(s.cfg); err != nil {
		return err
	}
	if err := s.open(); err != nil {
		return errors.Join(err, s.observability.close())
	}
	err = s.serve(ctx)
	return errors.Join(err, s.close(), s.observability.close())
}

// open opens the ports and the Raft storage.
func (s *server) open() error {
	var err error
	if s.identity, err = pki.NewHolder(s.creds.Identity); err != nil {
		return err
	}
	tlsServer, err := s.identity.ServerTLS()
	if err != nil {
		return err
	}
	if s.client, err = s.identity.ClientTLS(); err != nil {
		return err
	}
	if s.peer, err = s.identity.PeerTLS(); err != nil {
		return err
	}
	if s.listener, err = listener.Open(s.cfg.address(), tlsServer, s.client, isServer, s.cfg.Log); err != nil {
		return err
	}
	fingerprint, err := pki.Fingerprint(s.creds.AuthorityPEM)
	if err != nil {
		return errors.Join(err, s.listener.Close())
	}
	opened := answerWhileOpening(s.listener, api.Config{NeedsCredentials: needsCredentials(s.oidc), Log: s.cfg.Log})
	s.raft, err = consensus.Open(consensus.Config{
		Name: s.cfg.Name, Address: s.cfg.address(), Cluster: fingerprint, DataDir: s.cfg.path(raftDir),
		Transport: s.listener.Streams(), Bootstrap: s.creds.initial != nil, Keys: s.keys, Log: s.cfg.Log,
		Timing: consensus.Timing{Heartbeat: s.cfg.HeartbeatTimeout, Election: s.cfg.ElectionTimeout},
	}, s.store)
	opened()
	if errors.Is(err, consensus.ErrForeign) {
		err = fmt.Errorf("%w: choose another folder with --data-dir; keep this one, which may have the only copy of that state", err)
	}
	if err != nil {
		return errors.Join(withKeyAdvice(err, s.cfg.Keyring), s.listener.Close())
	}
	s.keyring = keyring.New(keyring.Config{Name: s.cfg.Name, Path: s.cfg.Keyring, Keys: s.keys, Store: s.store, Cluster: s.raft,
		Disk: s.raft, Encode: s.kinds.ByStore("secrets").Encode, Transport: transport(s.client), Log: s.cfg.Log})
	s.pool, err = gossip.Start(gossip.Config{Name: gossip.MemberName(pki.RoleServer, s.cfg.Name), Address: s.cfg.Bind.String(),
		Port: int(s.cfg.GossipPort), Key: s.creds.gossipKey}, s.cfg.Log)
	if err != nil {
		err = fmt.Errorf("%w; if an agent on this machine has the port, add %s to its --join and restart it", err, s.cfg.url())
		return errors.Join(err, s.raft.Close(context.Background()), s.listener.Close())
	}
	if s.backups, err = newBackups(s, fingerprint); err != nil {
		return errors.Join(err, s.pool.Close(), s.raft.Close(context.Background()), s.listener.Close())
	}
	s.nodes = newAgentPool(s.pool, s.raft)
	s.kubeconfig = &adminKubeconfig{cfg: s.cfg, store: s.store, members: s.raft.Members}
	s.agents = &agents{transport: transport(s.peer)}
	s.services = serviceclient.New(s.store.View, s.agents)
	s.aggregation = newAggregation(s)
	s.sites = sitefeed.New(s.store, s.raft.Linearize, siteSources(s), s.cfg.Log)
	s.usage = usage.New(s.agents, s.cfg.Log)
	return nil
}

// isServer reports whether a TLS peer is a server of this cluster.
func isServer(c tls.ConnectionState) bool {
	return len(c.PeerCertificates) > 0 && auth.FromCertificate(c.PeerCertificates[0]).In(auth.ServersGroup)
}

func (s *server) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	s.services.Close()
	return errors.Join(s.raft.Close(ctx), s.pool.Close(), s.listener.Close())
}

// serve runs everything until ctx ends, the API fails, or the cluster refuses the server.
func (s *server) serve(ctx context.Context) error {
	retireKinds := followDefinitions(s.kinds, s.store, s.services)
	handler, err := s.handler()
	if err != nil {
		return err
	}
	holdVirtualIP, releaseVirtualIP, err := s.virtualIP.open(ctx, s.cfg, s.listener, s.raft)
	if err != nil {
		return err
	}
	defer releaseVirtualIP()
	running, cancel := context.WithCancel(context.Background())
	defer cancel()
	web := newHTTPServer(handler, s.listener.TLS(), s.cfg.Log)
	defer web.cancelRequests()
	web.http.ConnState = s.nodes.contacts.Track
	renewal := &certificateRenewal{cfg: s.cfg, store: s.store, identity: s.identity, writeKubeconfig: s.kubeconfig.write}
	member := &joiner{cfg: s.cfg, store: s.store, raft: s.raft, tls: s.client, serverURLs: s.serverURLs, writeFiles: s.writeFiles,
		updateCertificate: renewal.matchConfig}
	var wg sync.WaitGroup
	failed := make(chan error, 2)
	wg.Go(func() { s.pool.Run(running, s.gossipPeers) })
	wg.Go(func() { s.raft.Lead(running, s.lead) })
	wg.Go(func() { s.keyring.Run(running) })
	wg.Go(func() { s.aggregation.servers.Run(running) })
	wg.Go(func() { s.aggregation.metrics.Run(running) })
	wg.Go(func() { s.sites.Run(running) })
	wg.Go(func() { s.oidc.Run(running) })
	wg.Go(func() { s.speed.run(running, s.raft, s.cfg.Log) })
	wg.Go(func() { retireKinds(running) })
	wg.Go(func() { memory.New().Run(running) })
	wg.Go(func() { logCapacity(running, s.raft, s.cfg.Log) })
	wg.Go(func() {
		if err := member.run(running, s.backups.run, renewal.run, s.kubeconfig.run, holdVirtualIP); err != nil {
			failed <- err
		}
	})
	wg.Go(func() { failed <- web.http.Serve(s.listener.API()) })
	select {
	case <-ctx.Done():
		stepDown(s.raft, s.listener, s.cfg.Log)
		web.sendClientsAway()
	case err = <-failed:
		if errors.Is(err, join.ErrRefused) { // frees the name at once for a server that joins anew
			err = errors.Join(err, s.pool.Leave())
		}
	}
	cancel()
	web.shutdown()
	wg.Wait()
	return ignoreServerClosed(err)
}

// handler wires the API.
func (s *server) handler() (http.Handler, error) {
	docs, err := openapi.New(s.kinds, s.aggregation.catalog)
	if err != nil {
		return nil, fmt.Errorf("describe the API: %w", err)
	}
	roles := rbac.New(s.store.View)
	authz := auth.NewAuthorizer(s.store.View, roles)
	if s.admission, err = newAdmission(s, replicated{s.raft}, authz); err != nil {
		return nil, err
	}
	answering := func(ctx context.Context, role, name string) bool {
		return s.pool.Answers(ctx, gossip.MemberName(role, name))
	}
	joins := membership.NewHandler(state{s.store, s.raft}, answering, s.serverURLs, s.cfg.Bind, s.cfg.serviceAddress(KubernetesAddress),
		s.cfg.agreed(), s.keys.Ring, s.cfg.Log)
	joins.VirtualIP, joins.TLSSANs = s.cfg.VirtualIP, s.cfg.TLSSANs
	extra := map[string]http.Handler{
		join.PathCA:      http.HandlerFunc(joins.CA),
		join.PathJoin:    http.HandlerFunc(joins.Join),
		join.PathRenew:   http.HandlerFunc(joins.Renew),
		join.PathMembers: membersHandler(s.raft, removedServers{s.store, s.raft, s.createOp}, transport(s.client), s.cfg.Log),
		join.PathStatus:  membership.Status(func() status { return statusOf(s) }),
		keyring.PathKeys: s.keyring.Handler(),
	}
	extra[api.PathWhy] = explainPods(state{s.store, s.raft})
	extra[api.PathWhyIngress] = explainIngresses(state{s.store, s.raft}, s.cfg.NoSites, hostClaims(s))
	extra[pathMetrics] = s.observability.metrics.Handler(s.cfg.Log)
	extra[upgrade.Path] = upgradeHandler(s)
	extra[overview.Path] = overviewHandler(s)
	maps.Copy(extra, s.backups.handlers())
	maps.Copy(extra, s.tokens.Documents(s.store.View))
	bearers := tokens.NewAuthenticator(s.tokens, state{s.store, s.raft})
	bearers.External = s.oidc
	answers := tokenAnswers(s.tokens, bearers)
	maps.Copy(answers, reviews(review.NewDesk(authz, roles, time.Now)))
	handler, err := api.New(api.Config{
		Kinds: s.kinds, Store: storage.New(s.store, timed{replicated{s.raft}, s.observability.metrics}, 0), Leadership: s.raft,
		Auth: auth.Requests{Tokens: bearers, View: s.store.View}, Authz: authz, NeedsCredentials: needsCredentials(s.oidc),
		Discovery: discovery.New(s.kinds, s.aggregation.catalog), OpenAPI: docs, Aggregator: s.aggregation.servers,
		Streams:   map[string]func(http.ResponseWriter, *http.Request, auth.User){feed.Path: siteStream(s.sites), plan.Path: planHandler(s, authz).Serve},
		Start:     apiStart(s.raft),
		Extra:     extra,
		Answers:   answers,
		Admission: s.admission,
		Fields:    s.fields,
		Measures:  measures(s.usage),
		Agents:    s.agents,
		Forward:   transport(s.client),
		Meter:     s.observability.metrics.API(),
		Audit:     s.observability.auditor(),
		Log:       s.cfg.Log,
	})
	if err != nil {
		return nil, err
	}
	return handler, s.observability.register(metrics.NewState(s.store, s.kinds, s.raft), handler.Load)
}

// transport reaches other nodes with this server's certificate. A peer that does not answer pings is given up, and
// the timeouts grow for a slow one.
func transport(c *tls.Config) *http.Transport {
	t := client.NewTransport(c, 2*time.Second)
	t.HTTP2.MaxReadFrameSize = 256 << 10 // a log comes in few frames: each costs its sender a goroutine and a system call
	return t
}

// state is the local store together with the way to bring it up to date.
type state struct {
	store *fsm.Store
	raft  *consensus.Server
}

func (s state) View() fsm.View { return s.store.View() }

func (s state) Linearize(ctx context.Context) error { return s.raft.Linearize(ctx) }

// agents reaches the agents of nodes.
type agents struct{ transport http.RoundTripper }

func (a *agents) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	port := node.Status.DaemonEndpoints.KubeletEndpoint.Port
	if port == 0 {
		port = AgentPort
	}
	for _, addr := range node.Status.Addresses {
		if addr.Type == corev1.NodeInternalIP {
			host := net.JoinHostPort(addr.Address, strconv.Itoa(int(port)))
			return &url.URL{Scheme: "https", Host: host}, a.transport, nil
		}
	}
	return nil, nil, fmt.Errorf("node %s has no internal address", node.Name)
}
