package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/api/aggregator"
	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/customresources"
	"github.com/holt-project/holt/server/api/discovery"
	"github.com/holt-project/holt/server/api/openapi"
	"github.com/holt-project/holt/server/api/plan"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/auth/rbac"
	"github.com/holt-project/holt/server/auth/review"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/cluster/bootstrap"
	"github.com/holt-project/holt/server/cluster/connections"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/consensus/raftlog"
	"github.com/holt-project/holt/server/console/live"
	"github.com/holt-project/holt/server/controllers/rolloutguard"
	"github.com/holt-project/holt/server/controllers/sleepwake"
	"github.com/holt-project/holt/server/diagnosis/claimdata"
	"github.com/holt-project/holt/server/diagnosis/detail"
	"github.com/holt-project/holt/server/diagnosis/explain"
	"github.com/holt-project/holt/server/diagnosis/status"
	"github.com/holt-project/holt/server/monitoring/denials"
	"github.com/holt-project/holt/server/monitoring/sitecheck"
	"github.com/holt-project/holt/server/monitoring/usage"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/registry"
	"github.com/holt-project/holt/server/registry/imagesettings"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/scheduler"
	"github.com/holt-project/holt/server/sites"
	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/serviceclient"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// pathMetrics is the path that Prometheus scrapes.
const pathMetrics = "/metrics"

// catalogWait bounds how long discovery and OpenAPI wait for the newest state.
const catalogWait = 2 * time.Second

// access decides who the user of a request is, and what that user may do.
type access struct {
	// issuers checks the tokens of OIDC issuers. tokens issues those of service accounts. bearers checks both kinds.
	issuers *oidc.Authenticator
	tokens  *tokens.Authority
	bearers *tokens.Authenticator
	authz   *auth.Authorizer
	reviews *review.Handler
}

func newAccess(state raftlog.State, issuers *oidc.Authenticator) access {
	authority := tokens.NewAuthority(Issuer, time.Now)
	bearers := tokens.NewAuthenticator(authority, state)
	bearers.External = issuers
	roles := rbac.New(state.Store.View)
	authz := auth.NewAuthorizer(state.Store.View, roles)
	return access{issuers: issuers, tokens: authority, bearers: bearers, authz: authz, reviews: review.NewHandler(authz, roles, time.Now)}
}

// needsCredentials returns a function that reports whether a path requires authentication.
func needsCredentials(config *oidc.Authenticator) func(path string) bool {
	return func(path string) bool { return !config.AllowsAnonymous(path) }
}

// handlers serve the routes in the table of package routes. See Handlers of api.Config.
type handlers map[string]forward.Handler

// newHandlers wires most of Holt's own routes.
func newHandlers(cfg *Config, m *member, site sites.Sites, siteFeed *sitefeed.Feed, reports status.Overview,
	plans *plan.Handler, upgrader forward.Handler, scrapes http.Handler, users access, c *clients) handlers {
	diagnoses := reports.Diagnoses
	reporter := reports.Reporter
	joins := newJoins(cfg, m.state(), m.gossip, m.keys)
	hub, details := newScreens(cfg, m, site, reporter, diagnoses.Repeated(), users, c)
	own := handlers{
		join.PathCA:                   forward.Plain(http.HandlerFunc(joins.CA)),
		join.PathJoin:                 forward.Plain(http.HandlerFunc(joins.Join)),
		join.PathRenew:                forward.Plain(http.HandlerFunc(joins.Renew)),
		join.PathRenewAdmin:           forward.Plain(http.HandlerFunc(joins.RenewAdmin)),
		join.PathKeys:                 forward.Plain(http.HandlerFunc(joins.Keys)),
		join.PathMembers:              forward.Plain(newMembers(m, cfg.Log)),
		join.PathStatus:               forward.Plain(membership.Status(reporter.Own)),
		holtapi.PathOverview:          forward.Plain(reports.Handler()),
		client.PathLeader:             forward.Plain(status.Leader(m.state().Linearize)),
		holtapi.PathKeys:              forward.Plain(m.keyring.Handler()),
		pathMetrics:                   forward.Plain(scrapes),
		upgrade.Path:                  upgrader,
		feed.Path:                     {Serve: sites.Stream(siteFeed)},
		holtapi.PathPlan:              {Serve: plans.Serve},
		holtapi.PathNamespaceOverview: {Serve: reports.NamespaceHandler(users.authz)},
		holtapi.PathDiagnosis:         {Serve: explain.NewDiagnoses(m.state(), diagnoses, users.authz).Serve},
		holtapi.PathImageSettings:     {Serve: imagesettings.New(m.store.View, users.authz, c.agents).Serve},
		holtapi.PathSiteCheck:         {Serve: sitecheck.New(m.store.View, users.authz, c.collector).Serve},
		holtapi.PathClaimData:         {Serve: claimdata.New(m.state(), users.authz, c.agents).Serve},
		live.Path:                     {Serve: hub.Serve},
		detail.Path:                   {Serve: details.Serve},
		detail.UsedByPath:             {Serve: details.ServeUsedBy},
		detail.DrainPath:              {Serve: details.ServeDrain},
		detail.ObjectsPath:            {Serve: details.ServeObjects},
	}
	maps.Copy(own, m.backups.Routes())
	for path, document := range users.tokens.Documents(m.store.View) {
		own[path] = forward.Plain(document)
	}
	return own
}

// newAPI wires the API, and registers the metrics that are read at each scrape.
func newAPI(cfg *Config, m *member, c *clients, users access, chain admission.Chain, fields *managedfields.Tracker, own handlers,
	observed *observability, denied *denials.Recorder) (http.Handler, error) {
	apis := catalogSource(m.state(), c.apiServers)
	docs, err := openapi.New(m.kinds, apis)
	if err != nil {
		return nil, fmt.Errorf("describe the API: %w", err)
	}
	handler, err := api.New(api.Config{
		Kinds:            m.kinds,
		Store:            storage.New(m.store, raftlog.Timed{Log: m.log(), Committed: observed.metrics.Committed}, 0),
		Leadership:       m.raft,
		Auth:             connections.Authenticator{Requests: auth.Requests{Tokens: users.bearers, View: m.store.View, ClusterID: m.clusterID}},
		Authz:            users.authz,
		Roles:            users.authz,
		NeedsCredentials: needsCredentials(users.issuers),
		Start:            api.Start{CaughtUp: m.raft.CaughtUp},
		CutOff:           &m.cutOff,
		Discovery:        discovery.New(m.kinds, apis),
		OpenAPI:          docs,
		Aggregator:       c.apiServers,
		Routes:           routes.All,
		Handlers:         own,
		Answers:          answers(users.tokens, users.bearers, users.reviews),
		Measures:         measures(c.usage),
		Admission:        chain,
		Fields:           fields,
		Agents:           c.agents,
		Forward:          m.servers(),
		Denied:           denied.Forbidden,
		UnknownResource:  denied.UnknownResource,
		Meter:            observed.metrics.API(),
		Audit:            observed.auditor(),
		Log:              cfg.Log,
	})
	if err != nil {
		return nil, err
	}
	if err := observed.register(m, c, handler.Load); err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	return observed.metrics.WithClientCertificates(registry.WithBasicLogin(handler)), nil
}

// newJoins wires the routes that give nodes their certificates.
func newJoins(cfg *Config, state raftlog.State, pool *gossip.Pool, keys *encryption.Holder) *membership.Handler {
	answering := func(ctx context.Context, role, name string) bool {
		return pool.Answers(ctx, gossip.MemberName(role, name))
	}
	joins := membership.NewHandler(state, answering, state.Raft.Members, cfg.Bind, cfg.ranges().APIAddress(),
		cfg.ranges().Shared(), keys.Ring, cfg.Log)
	joins.VirtualIP = cfg.VirtualIP
	joins.FloatingIP = cfg.FloatingIP
	joins.TLSSANs = cfg.TLSSANs
	return joins
}

// newMembers wires the routes that add, list and remove servers and that transfer leadership.
func newMembers(m *member, log *slog.Logger) http.Handler {
	createOp := func(obj fsm.Value) (fsm.Op, error) { return bootstrap.CreateOp(m.kinds, obj) }
	removals := membership.Removals{Store: m.store, Raft: m.raft, CreateOp: createOp}
	group := membership.NewGroup(m.raft.Group(), m.raft.Group(), removals.Add, log)
	group.Needed = m.images.CheckRemoval
	return group.Handler(membership.Members(m.raft, removals.Reason))
}

// newPlans wires holt plan. The parts of a fork get the fork's log instead of Raft, so they cannot write to the cluster.
func newPlans(cfg *Config, m *member, authz *auth.Authorizer, fields *managedfields.Tracker,
	webhooks *serviceclient.Pool) *plan.Handler {
	wire := func(fork *fsm.Store, log *plan.Log) (plan.Parts, error) {
		reg := new(*m.kinds)
		reg.Extend(customresources.NewCatalog(fork, webhooks).Kinds)
		site := newSites(cfg, reg)
		chain, err := newAdmission(cfg, reg, fork, log, site, authz, fields, webhooks)
		return plan.Parts{Kinds: reg, Fields: fields, Admission: chain, Authz: authz,
			Controllers: append(workloadControllers(reg), scheduler.New(), rolloutguard.NewOptimist(), sleepwake.NewPreview(),
				newLoadBalancers(cfg, site)),
			Review: newPreview(site).Reviewer}, err
	}
	return &plan.Handler{Store: m.store, Linearize: m.log().Linearize, Wire: wire}
}

// catalogSource lists the APIs for discovery and OpenAPI.
func catalogSource(state raftlog.State, apiServers *aggregator.Aggregator) catalog.Source {
	return func(ctx context.Context) catalog.Catalog {
		ctx, cancel := context.WithTimeout(ctx, catalogWait)
		defer cancel()
		// Without a majority, clients still need discovery for their cached reads. kubectl asks up to four times before its
		// actual request, so waiting during an outage would only delay the error of that request.
		if state.Raft.Outage() == nil {
			// If catching up fails, the catalog comes from this server's own state, which may be stale.
			_ = state.Linearize(ctx)
		}
		v := state.View()
		return catalog.Of(v, apiServers.APIs(ctx, v)...)
	}
}

// answers serves TokenRequests, and the reviews of tokens, users and their permissions.
func answers(issuer *tokens.Authority, reader *tokens.Authenticator, handler *review.Handler) map[schema.GroupVersionKind]api.Answer {
	authn := authenticationv1.SchemeGroupVersion
	authz := authorizationv1.SchemeGroupVersion
	return map[schema.GroupVersionKind]api.Answer{
		authn.WithKind("TokenRequest"): func(_ context.Context, q api.Review) error {
			return issuer.Issue(q.View, q.Object.(*corev1.ServiceAccount), q.Body.(*authenticationv1.TokenRequest))
		},
		authn.WithKind("TokenReview"): func(ctx context.Context, q api.Review) error {
			return reader.Review(ctx, q.Body.(*authenticationv1.TokenReview))
		},
		authz.WithKind("SubjectAccessReview"): func(ctx context.Context, q api.Review) error {
			return handler.Access(ctx, q.Body.(*authorizationv1.SubjectAccessReview))
		},
		authz.WithKind("LocalSubjectAccessReview"): func(ctx context.Context, q api.Review) error {
			return handler.LocalAccess(ctx, q.Namespace, q.Body.(*authorizationv1.LocalSubjectAccessReview))
		},
		authz.WithKind("SelfSubjectAccessReview"): func(ctx context.Context, q api.Review) error {
			return handler.OwnAccess(ctx, q.User, q.Body.(*authorizationv1.SelfSubjectAccessReview))
		},
		authz.WithKind("SelfSubjectRulesReview"): func(_ context.Context, q api.Review) error {
			return handler.OwnRules(q.User, q.Body.(*authorizationv1.SelfSubjectRulesReview))
		},
		authn.WithKind("SelfSubjectReview"): func(_ context.Context, q api.Review) error {
			handler.Self(q.User, q.Body.(*authenticationv1.SelfSubjectReview))
			return nil
		},
	}
}

// measures returns the functions that compute the objects of metrics.k8s.io.
func measures(g *usage.Gatherer) map[schema.GroupVersionKind]api.Measure {
	return map[schema.GroupVersionKind]api.Measure{
		metricsv1beta1.SchemeGroupVersion.WithKind("NodeMetrics"): g.Nodes,
		metricsv1beta1.SchemeGroupVersion.WithKind("PodMetrics"):  g.Pods,
	}
}
