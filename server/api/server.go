package api

import (
	"errors"
	"log/slog"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/server/transport/forward"
)

// Server is the API as an http.Handler. It checks each request and routes it to the part that serves it.
type Server struct {
	cfg     Config
	log     *slog.Logger
	timeout requestTimeout
	bounds  bounds
	out     *responder

	open     *openPaths
	reader   *reader
	watches  *watches
	connects *connects
	writes   *writes
	reviews  *reviews
	computed *computed
	front    *frontProxy

	forwarder *forward.Forwarder
	// handlers has the handler of each route, by the route's path.
	handlers map[string]forward.Handler
}

// New creates a Server. It fails if a required part is missing, or if the routes and their handlers do not match.
func New(cfg Config) (*Server, error) {
	if cfg.Kinds == nil || cfg.Store == nil || cfg.Leadership == nil || cfg.Auth == nil || cfg.Authz == nil {
		return nil, errors.New("api: Kinds, Store, Leadership, Auth and Authz must be set")
	}
	cfg = cfg.withDefaults()
	handlers, err := bindRoutes(cfg.Routes, cfg.Handlers)
	if err != nil {
		return nil, err
	}
	forwarder := &forward.Forwarder{Leadership: cfg.Leadership, Transport: cfg.Forward, Log: cfg.Log}
	timeout := requestTimeout(cfg.RequestTimeout)
	out := &responder{log: cfg.Log, now: cfg.Now, timeout: timeout}
	bounds := newBounds(cfg.Limits)
	admitter := admitter{cfg.Admission, cfg.Meter, cfg.Store}
	writer := &writer{kinds: cfg.Kinds, store: cfg.Store, admitter: admitter,
		proposer: proposer{cfg.Store}, authz: cfg.Authz, fields: cfg.Fields, now: cfg.Now}
	s := &Server{
		cfg: cfg, log: cfg.Log, timeout: timeout, bounds: bounds, out: out,
		open:    &openPaths{leadership: cfg.Leadership, start: cfg.Start, release: cfg.Version, out: out},
		reader:  &reader{store: cfg.Store, kinds: cfg.Kinds, now: cfg.Now},
		watches: &watches{store: cfg.Store, out: out, timeout: timeout},
		connects: &connects{
			store: cfg.Store, agents: cfg.Agents, admitter: admitter, authz: cfg.Authz, out: out, timeout: timeout,
			logs: &podLogs{store: cfg.Store, agents: cfg.Agents, timeout: timeout},
		},
		writes:    &writes{forwarder: forwarder, writer: writer, bodies: bounds.bodies, out: out, timeout: timeout},
		forwarder: forwarder,
		handlers:  handlers,
	}
	measures := map[schema.GroupVersionKind]Measure{corev1.SchemeGroupVersion.WithKind("ComponentStatus"): measureComponents(cfg.Store)}
	maps.Copy(measures, cfg.Measures)
	s.computed = &computed{measures: measures, store: cfg.Store, out: out, timeout: timeout}
	s.front = &frontProxy{servers: cfg.Aggregator, body: s.writes.body, out: out, timeout: timeout}
	s.reviews = &reviews{cfg: &s.cfg, store: cfg.Store, admitter: admitter, readBody: s.writes.body, out: out, timeout: timeout}
	return s, nil
}
