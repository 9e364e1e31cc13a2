package httpproxy

import (
	"log/slog"
	"net/http"
	"net/netip"
	"runtime/debug"
	"testing"

	"github.com/holt-project/holt/internal/sites/routing"
)

func TestOneClientLeavesConnectionsForOthers(t *testing.T) {
	s := newSite(t, Config{Settings: Settings{ProxyProtocolFrom: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
		TrustedProxies: []netip.Prefix{netip.MustParsePrefix("2001:db8:3::/64")}}})
	s.route(always(200)...)
	s.proxy.clients.mu.Lock()
	s.proxy.clients.limit = 21
	s.proxy.clients.mu.Unlock()
	from := func(client string) reply {
		return s.raw("PROXY TCP6 " + client + " ::1 1 80\r\nGET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	}
	for range 5 {
		from("2001:db8:1::1").want(200)
	}
	from("2001:db8:1::2").want(failed)
	from("2001:db8:2::1").want(200)
	for range 15 {
		from("2001:db8:3::1").want(200)
	}
}

func TestOneClientLeavesRequestsForOthers(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web")})
	s.proxy.clients.mu.Lock()
	s.proxy.clients.maxRequests = 4
	s.proxy.clients.mu.Unlock()
	s.pods("web", func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/first" {
			s.get("/second").want(429)
		}
	})
	s.get("/first").want(200)
	eventually(t, "there is room again", func() bool { return s.get("/").status == 200 })
}

// Backends behind ingress-nginx believe these headers.
func TestClientCannotNameItsOwnCertificate(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web")})
	s.pods("web", echo(""))
	s.get("/", "ssl-client-subject-dn: CN=admin", "ssl_client_verify: SUCCESS").want(200, "Got-Ssl-Client-Subject-Dn", "Got-Ssl_client_verify")
}

func TestTheLimitsFollowTheMemoryLimit(t *testing.T) {
	before := debug.SetMemoryLimit(6 << 20)
	c := newClients(slog.Default())
	debug.SetMemoryLimit(before)
	if c.limit != 128 || c.maxRequests != 256 {
		t.Errorf("the limits are %d connections and %d requests", c.limit, c.maxRequests)
	}
}
