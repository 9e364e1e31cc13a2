package api_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
)

// mount adds a route with its handler.
func mount(cfg *api.Config, route routes.Route, handler http.Handler) {
	if cfg.Handlers == nil {
		cfg.Handlers = map[string]forward.Handler{}
	}
	cfg.Routes = append(cfg.Routes, route)
	cfg.Handlers[route.Path] = forward.Plain(handler)
}

func TestOnlyARouteInTheTableIsServed(t *testing.T) {
	c := newCluster(t, func(cfg *api.Config) {
		mount(cfg, routes.Route{Method: "GET", Path: "/holt/v1/keys"}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		cfg.Routes = append(cfg.Routes, routes.Route{Method: "POST", Path: "/holt/v1/keys/marks"})
	})
	c.must("GET", "/holt/v1/keys", "", 200)
	c.must("POST", "/holt/v1/keys/marks", "", 200)
	c.must("GET", "/holt/v1/keys/ring", "", 404)
	c.must("GET", "/holt/v1/keysx", "", 404)
	if a := c.must("DELETE", "/holt/v1/keys", "", 405); a.header.Get("Allow") != "GET" {
		t.Errorf("the allowed methods are %q", a.header.Get("Allow"))
	}
}

func TestRoutesAndHandlersMustMatch(t *testing.T) {
	c := newCluster(t)
	handlers := map[string]forward.Handler{"/a": forward.Plain(http.NotFoundHandler())}
	for want, table := range map[string]routes.Table{
		"the route /ab has no handler":   {{Path: "/a"}, {Path: "/ab"}},
		"the handler of /a has no route": nil,
		"needs Locate":                   {{Path: "/a", Place: routes.Named}},
	} {
		cfg := c.cfg
		cfg.Routes = table
		cfg.Handlers = handlers
		if _, err := api.New(cfg); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

const leaderRoute = "/holt/v1/lead"

// withLeaderRoute adds a route that responds with its user's name.
func withLeaderRoute(cfg *api.Config) {
	cfg.Routes = routes.Table{{Method: "POST", Path: leaderRoute, Place: routes.Leader, Body: routes.SmallBody}}
	serve := func(w http.ResponseWriter, _ *http.Request, user auth.User) { _, _ = io.WriteString(w, user.Name) }
	cfg.Handlers = map[string]forward.Handler{leaderRoute: {Serve: serve}}
}

// A leader of v0.4.0 reads exactly these headers, for writes and for routes alike. It authorizes the user that they name, and
// treats a request without them as one of the server itself, which may do everything.
func TestWhatAFollowerSends(t *testing.T) {
	received := make(chan http.Header, 1)
	leader := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { received <- r.Header }))
	defer leader.Close()
	follower := newCluster(t, withLeaderRoute, func(cfg *api.Config) { cfg.Forward = leader.Client().Transport })
	follower.log.set(func(l *log) {
		l.address = leader.Listener.Addr().String()
		l.self = false
	})
	for path, marker := range map[string]string{configMaps: "X-Holt-Attempt", leaderRoute: "X-Holt-Forwarded"} {
		follower.must("POST", path, "{}", 200, "Test-User", "jane", "Impersonate-User", "bob", "Impersonate-Uid", "7", "Audit-Id", "a1",
			"Impersonate-Extra-Acme.com%2fTeam", "x", "Authorization", "Bearer secret", "X-Remote-Group", auth.AdminGroup, "X-Holt-Trusted", "true")
		got := <-received
		if value := got.Get(marker); value == "" || path == leaderRoute && value != "retries" {
			t.Errorf("%s: %s is %q", path, marker, value)
		}
		for _, name := range []string{marker, "Accept", "Accept-Encoding", "Content-Length", "Content-Type", "User-Agent"} {
			got.Del(name)
		}
		want := http.Header{
			"Audit-Id":                       {"a1"},
			"X-Remote-User":                  {"bob"},
			"X-Remote-Uid":                   {"7"},
			"X-Remote-Group":                 {"system:authenticated"},
			"X-Remote-Extra-Acme.com%2fteam": {"x"},
			"X-Holt-Trusted":                 {"false"},
			"X-Holt-Impersonator":            {"jane"},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s:\n%s", path, diff)
		}
	}
}

// A follower of v0.4.0 names no caller for a route. It retries after a 421 if it has sent X-Holt-Forwarded. It does not send
// that for the backups of volumes, and passes any response on to its client.
func TestWhatAFollowerOfV040Gets(t *testing.T) {
	next := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.URL.RawQuery) }))
	defer next.Close()
	c := newCluster(t, withLeaderRoute, func(cfg *api.Config) { cfg.Forward = next.Client().Transport })
	server := httptest.NewUnstartedServer(c.handler())
	server.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	server.StartTLS()
	defer server.Close()
	client := server.Client()
	client.Transport.(*http.Transport).TLSClientConfig.Certificates = server.TLS.Certificates
	const asTenant = "forwarded=true&tenant=true"
	for _, step := range []struct {
		leads  bool
		header http.Header
		code   int
		text   string
	}{
		{true, http.Header{"X-Holt-Forwarded": {"retries"}}, 200, "system:holt:server:a"},
		{false, http.Header{"X-Holt-Forwarded": {"retries"}}, 421, "not the leader"},
		{false, http.Header{}, 200, asTenant},
		{true, http.Header{"X-Remote-User": {"jane"}}, 200, "jane"},
		{false, http.Header{"X-Remote-User": {"jane"}}, 421, "not the leader"},
	} {
		c.log.set(func(l *log) {
			l.address = next.Listener.Addr().String()
			l.self = step.leads
		})
		request, err := http.NewRequestWithContext(t.Context(), "POST", server.URL+leaderRoute+"?"+asTenant, nil)
		testkit.Must(t, err)
		request.Header = step.header
		response, err := client.Do(request)
		testkit.Must(t, err)
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != step.code || !strings.Contains(string(text), step.text) {
			t.Errorf("%+v: got %s %s, %v", step, response.Status, text, err)
		}
	}
}
