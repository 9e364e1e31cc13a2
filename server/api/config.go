package api

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/version"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
)

// Authenticator identifies the user of a request. An error rejects the request with 401. For a request without credentials it
// may return auth.Anonymous or an error.
type Authenticator interface {
	Authenticate(r *http.Request) (auth.User, error)
}

// Authorizer decides whether a request is allowed. The reason is shown to the client.
type Authorizer interface {
	Authorize(ctx context.Context, a auth.Attributes) (allowed bool, reason string)
}

// AgentDialer returns the base URL of a node's agent, and a transport that authenticates both sides.
type AgentDialer interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Config holds the inputs of a Server. Kinds, Store, Leadership, Auth and Authz are required.
type Config struct {
	Kinds *kinds.Registry
	// Store is this server's store. The errors of its log are classified by the interfaces in errors.go. An error from
	// Propose that implements none of them counts as an unknown outcome.
	Store      *storage.Store
	Leadership forward.Leadership
	Auth       Authenticator
	Authz      Authorizer
	Start      Start
	// CutOff may be nil. The caller runs it.
	CutOff *CutOff
	// NeedsCredentials reports whether an anonymous request for the path gets 401. It may be nil, and is not
	// asked about the Routes that anyone may call.
	NeedsCredentials func(path string) bool
	// Discovery serves /api and /apis down to the group versions; OpenAPI serves /openapi/. If one is nil, its paths get 404.
	Discovery, OpenAPI http.Handler
	// Aggregator finds the other API servers. It may be nil.
	Aggregator Aggregator
	// Roles finds the administrators outside of system:masters, who also get the reserved seats. It may be nil. Unlike
	// Authz, it does not decide whether a request is allowed.
	Roles auth.Rules
	// Routes is the table of the paths that are served besides the Kubernetes API.
	Routes routes.Table
	// Handlers serve the Routes, after authentication and authorization. A route belongs to the handler at its own path, or
	// else to the nearest one above it. Each handler must limit the size of the bodies that it reads.
	Handlers map[string]forward.Handler
	// Answers serve the ReviewOnly kinds and subresources, by the type of the body.
	Answers map[schema.GroupVersionKind]Answer
	// Measures return the objects of the Computed kinds.
	Measures map[schema.GroupVersionKind]Measure
	// Admission is the chain of admission steps. They run on the leader.
	Admission admission.Chain
	// Fields maintains managedFields. If it is nil, the Server creates its own Tracker.
	Fields *managedfields.Tracker
	// Agents reaches the agents for logs, exec and other streams. If it is nil, those requests fail.
	Agents AgentDialer
	// Forward reaches other servers, with this server's certificate. If it is nil, writes fail on a follower.
	Forward http.RoundTripper
	// Denied, unless nil, learns of each request that Authz rejects. It must not block.
	Denied func(auth.Attributes)
	// UnknownResource, unless nil, learns of each request for a resource that does not exist. It must not block.
	UnknownResource func(auth.User, schema.GroupVersionResource)
	// Meter counts requests; nil counts nothing.
	Meter Meter
	// Audit keeps the audit log; nil keeps none.
	Audit Auditor
	// Version is served at /version. It defaults to DefaultVersion.
	Version version.Info
	Log     *slog.Logger

	// RequestTimeout bounds every request except watches and logs. It defaults to a minute, as in Kubernetes.
	RequestTimeout time.Duration
	// Limits bound the memory that clients can make this server use.
	Limits Limits
	// Now is the clock. It defaults to time.Now.
	Now func() time.Time
}

// Defaults and limits.
const (
	// maxRequestTimeout also bounds a request that asks for a longer timeout, as in Kubernetes.
	maxRequestTimeout = time.Minute
	// maxBody is Kubernetes' limit on the body of a request, in bytes.
	maxBody = 3 << 20
)

// DefaultVersion is the version of the Kubernetes API that Holt speaks.
var DefaultVersion = version.Info{
	Major: "1", Minor: "37", GitVersion: "v1.37.2+holt", GitTreeState: "clean",
	GoVersion: runtime.Version(), Compiler: runtime.Compiler, Platform: runtime.GOOS + "/" + runtime.GOARCH,
}

// withDefaults replaces zero values with their defaults.
func (c Config) withDefaults() Config {
	c.CutOff = cmp.Or(c.CutOff, &CutOff{})
	if c.RequestTimeout <= 0 {
		c.RequestTimeout = maxRequestTimeout
	}
	c.Limits = c.Limits.withDefaults()
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Meter == nil {
		c.Meter = unmetered{}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Fields == nil {
		c.Fields = managedfields.New()
	}
	if c.Version.GitVersion == "" {
		c.Version = DefaultVersion
	}
	return c
}

func (c *Config) needsCredentials(path string) bool {
	isPublic := slices.ContainsFunc(c.Routes.At(path), func(route routes.Route) bool { return route.Callers == routes.Anyone })
	return !isPublic && c.NeedsCredentials != nil && c.NeedsCredentials(path)
}
