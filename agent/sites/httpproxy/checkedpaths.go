package httpproxy

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

// maxTriedPaths bounds the paths of one Service that a check tries to route.
const maxTriedPaths = 256

// newCheckClient returns the client's address for one request of a check. The range is reserved for documentation, so no program
// trusts it as it would a loopback or private address. With a single address, the checks would use up an app's rate limit for
// that client, and then measure the limit instead of the release.
func newCheckClient() netip.Addr {
	return netip.AddrFrom4([4]byte{192, 0, 2, 1 + rand.N[byte](254)})
}

// declaredPath is a route of one listener, with one of its backends.
type declaredPath struct {
	local    netip.AddrPort
	listener *listener
	host     string // a name that the route serves
	route    *route
	backend  *backend
}

// checkedPath is a path whose request is ready to be sent.
type checkedPath struct {
	*request
	addrs []netip.AddrPort // the endpoints that the check may use
}

// choosePaths returns the paths of a check. The Services take turns, so that each has a path before any has two.
func (p *Proxy) choosePaths(ctx context.Context, check nodestats.Check) (chosen []checkedPath) {
	t := p.table.Load()
	byService := map[string][]checkedPath{}
	for service, declared := range t.declaredPaths(check.Namespace) {
		if !slices.Contains(check.SkippedServices, service) {
			byService[service] = p.preparePaths(ctx, t, declared, check.Pods)
		}
	}
	services := slices.Sorted(maps.Keys(byService))
	for round := range nodestats.MaxCheckedPaths {
		for _, service := range services {
			if paths := byService[service]; round < len(paths) && len(chosen) < nodestats.MaxCheckedPaths {
				chosen = append(chosen, paths[round])
			}
		}
	}
	return chosen
}

// declaredPaths returns the literal paths of a namespace's sites, by the name of their Service.
func (t *table) declaredPaths(namespace string) map[string][]declaredPath {
	all := map[string][]declaredPath{}
	for local, port := range t.ports {
		for name, l := range port.listeners {
			speaksHTTP := l.protocol == routing.HTTP || l.protocol == routing.HTTPS
			if !speaksHTTP || l.clientAuth != nil {
				continue
			}
			for key, hosts := range l.hosts {
				for _, h := range hosts {
					addPaths(all, namespace, h, declaredPath{local: local, listener: l, host: exampleName(cmp.Or(key, name))})
				}
			}
		}
	}
	return all
}

// addPaths adds a copy of path for each route and backend of a host that the namespace's checks may use.
func addPaths(all map[string][]declaredPath, namespace string, h *host, path declaredPath) {
	for i := range h.routes {
		path.route = &h.routes[i]
		spec := path.route.rule.spec
		if spec.Source.Namespace != namespace || spec.Match.PathType == routing.PathRegex || strings.HasPrefix(spec.Match.Path, challengePath) {
			continue
		}
		for _, b := range path.route.rule.backends {
			key := b.spec.Endpoints
			isOfOtherNamespace := key.Service != "" && key.Namespace != namespace
			if b.spec.Weight > 0 && !b.spec.GRPC && !isOfOtherNamespace {
				path.backend = b
				all[key.Service] = append(all[key.Service], path)
			}
		}
	}
}

// exampleName returns a host name that matches a nameKey.
func exampleName(key string) string {
	if strings.HasPrefix(key, ".") {
		return "holt-guard" + key
	}
	return cmp.Or(key, "localhost")
}

// comparePaths puts short paths first, and a path's plain HTTP before its HTTPS.
func comparePaths(a, b declaredPath) int {
	x := a.route.stats.labels
	y := b.route.stats.labels
	return cmp.Or(cmp.Compare(len(x.path), len(y.path)), cmp.Compare(x.path, y.path), cmp.Compare(a.host, b.host),
		cmp.Compare(x.source.Kind, y.source.Kind), cmp.Compare(x.source.Name, y.source.Name),
		cmp.Compare(a.listener.protocol, b.listener.protocol), a.local.Compare(b.local),
		cmp.Compare(a.backend.spec.Endpoints.Port, b.backend.spec.Endpoints.Port))
}

// preparePaths returns the first paths of one Service that a check may request. A path that several listeners serve is
// requested through the first one that does not redirect it.
func (p *Proxy) preparePaths(ctx context.Context, t *table, declared []declaredPath, pods []netip.Addr) (prepared []checkedPath) {
	slices.SortStableFunc(declared, comparePaths)
	isPrepared := map[routeLabels]bool{}
	for _, path := range declared[:min(len(declared), maxTriedPaths)] {
		labels := path.route.stats.labels
		if isPrepared[labels] || len(prepared) == nodestats.MaxCheckedPaths {
			continue
		}
		addrs, isChecked := p.endpoints.toCheck(path.backend, pods)
		if !isChecked {
			continue
		}
		r := p.newCheckRequest(ctx, path)
		if r.prepareCheck(t, path) {
			isPrepared[labels] = true
			prepared = append(prepared, checkedPath{request: r, addrs: addrs})
		}
	}
	return prepared
}

// toCheck returns the endpoints of a backend that belong to the pods, or all of them if no pod is given. It also reports whether
// the backend's paths get a result.
func (s *endpoints) toCheck(b *backend, pods []netip.Addr) (addrs []netip.AddrPort, isChecked bool) {
	sleep := b.activity.sleep.Load()
	if sleep != nil && sleep.mark.IsAsleep() {
		return nil, false
	}
	if service := s.services.get(b.spec.Endpoints); service != nil && !b.spec.Invalid {
		for _, e := range service.endpoints {
			if len(pods) == 0 || slices.Contains(pods, e.addr.Addr()) {
				addrs = append(addrs, e.addr)
			}
		}
	}
	// Without an endpoint, visitors wait if the Service has a mark, and get the stable version instead of a canary.
	failsWithoutEndpoint := len(pods) == 0 && sleep == nil && !b.spec.Canary
	return addrs, len(addrs) > 0 || failsWithoutEndpoint
}

func (p *Proxy) newCheckRequest(ctx context.Context, path declaredPath) *request {
	l := path.listener
	client := newCheckClient()
	conn := &clientConn{local: path.local, peer: client, peerText: client.String(), protocol: l.protocol, secure: l.protocol == routing.HTTPS}
	in := &http.Request{
		Method: http.MethodGet, Host: path.host, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		RequestURI: escapePath(cmp.Or(path.route.rule.spec.Match.Path, "/")),
		Header:     http.Header{"User-Agent": {nodestats.CheckUserAgent}, "Accept": {"*/*"}},
	}
	in.URL = &url.URL{RawPath: in.RequestURI}
	if port := path.local.Port(); port != usualPort(conn.scheme()) {
		in.Host += ":" + strconv.Itoa(int(port))
	}
	return &request{proxy: p, settings: p.settings.Load(), conn: conn, ctx: ctx, w: noClient{}, in: in, start: time.Now(), isCheck: true}
}

// prepareCheck routes the request and applies its rule, as for a visitor. It reports whether the request would then go to the
// path's backend.
func (r *request) prepareCheck(t *table, path declaredPath) bool {
	if !r.parse() || t.port(path.local).listener(r.host) != path.listener {
		return false
	}
	found, err := r.match(path.listener)
	if err != nil || found != path.route {
		return false
	}
	r.route = found
	r.backend = path.backend
	done, mayForward := r.applyRule(r.ctx, found.rule)
	done()
	return mayForward && path.backend.filters.apply(r)
}

// isProtected reports whether a rule keeps some clients out.
func isProtected(spec *routing.Rule) bool {
	return spec.BasicAuth != nil || spec.ExternalAuth != nil || len(spec.AllowSources) > 0 || len(spec.DenySources) > 0
}

// noClient discards the responses that the proxy itself gives to a check.
type noClient struct{}

func (noClient) WriteHead(int, http.Header)  {}
func (noClient) Write(p []byte) (int, error) { return len(p), nil }
func (noClient) Flush() error                { return nil }
func (noClient) End(http.Header)             {}
