package api_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/routes"
)

const replaying = "it replays the log"

func wantReplaying(t *testing.T, c *cluster, method, path string, header ...string) answer {
	t.Helper()
	a := c.must(method, path, "", 503, header...)
	if !strings.Contains(string(a.body), replaying) || a.header.Get("Retry-After") == "" {
		t.Errorf("%s %s: %s, %v", method, path, a.body, a.header)
	}
	return a
}

func TestNoClientIsServedBeforeTheServerHasCaughtUp(t *testing.T) {
	var behind, endsSoon atomic.Bool
	c := newCluster(t, func(cfg *api.Config) {
		ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		mount(cfg, routes.Route{Path: "/holt/v1/members", Early: true}, ok)
		mount(cfg, routes.Route{Path: "/holt/v1/keys"}, ok)
		cfg.Start = api.Start{CaughtUp: func(ctx context.Context) error {
			if ctx.Err() == nil && endsSoon.Load() {
				behind.Store(false)
			}
			if behind.Load() {
				return errors.New(replaying)
			}
			return nil
		}}
	})
	behind.Store(true)
	for _, path := range []string{"/api/v1/secrets?resourceVersion=0", "/api/v1/secrets?watch=1", "/apis", "/holt/v1/keys"} {
		wantReplaying(t, c, "GET", path)
	}
	wantReplaying(t, c, "DELETE", "/api/v1/namespaces/default")
	// The account may be in the part of the log that is still to come.
	wantReplaying(t, c, "GET", "/api/v1/pods", "Test-User", "nobody")
	wantReplaying(t, c, "GET", "/holt/v1/members", "Test-User", "nobody")
	if a := wantReplaying(t, c, "POST", "/api/v1/namespaces", "X-Remote-User", "u"); a.header.Get("X-Holt-Undone") == "" {
		t.Error("a forwarded write is refused as if no earlier attempt could have been applied")
	}
	c.must("GET", "/holt/v1/members", "", 200)
	c.must("GET", "/livez", "", 200)
	if a := c.must("GET", "/readyz", "", 500); !strings.Contains(string(a.body), "[-]caught-up failed") {
		t.Errorf("%s", a.body)
	}
	endsSoon.Store(true)
	c.must("GET", "/api/v1/secrets?resourceVersion=0", "", 200)
	c.must("GET", "/readyz", "", 200)
	c.must("GET", "/holt/v1/members", "", 401, "Test-User", "nobody")
}

func TestAServerWithoutAStateIsAliveAndSaysWhy(t *testing.T) {
	start := api.Start{CaughtUp: func(context.Context) error { return errors.New(replaying) }}
	c := &cluster{t: t, url: serve(t, newHTTP(api.Opening(api.Config{Start: start})))}
	c.must("GET", "/livez", "", 200)
	c.must("GET", "/readyz", "", 500)
	wantReplaying(t, c, "GET", "/api/v1/pods")
}
