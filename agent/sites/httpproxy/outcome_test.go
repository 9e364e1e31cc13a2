package httpproxy

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sites/routing"
)

// outcomes returns the outcomes of all routes, once the requests have ended.
func (s *site) outcomes() string {
	eventually(s.t, "the requests end", func() bool { return s.proxy.clients.inFlight.Load() == 0 })
	var all nodestats.Outcomes
	for c := range s.proxy.Counters() {
		all.Add(c.Outcomes)
	}
	return fmt.Sprint(all)
}

func TestOutcomesTellTheProxyFromTheProgram(t *testing.T) {
	answer := func(status int, header ...string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			for _, line := range header {
				name, value, _ := strings.Cut(line, ": ")
				w.Header().Set(name, value)
			}
			w.WriteHeader(status)
		}
	}
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	withTLS := to("web")
	withTLS[0].TLS = &routing.BackendTLS{SkipVerify: true}
	for name, test := range map[string]struct {
		pod    http.HandlerFunc // nil refuses connections
		rule   routing.Rule
		status int
		want   string
	}{
		"success":           {answer(200), routing.Rule{}, 200, ""},
		"the program's 503": {answer(503), routing.Rule{}, 503, "503:1"},
		"a rare status":     {answer(418), routing.Rule{}, 418, "4xx:1"},
		"no listener":       {nil, routing.Rule{}, 502, "refused:1"},
		"a slow program":    {hang, routing.Rule{Timeouts: routing.Timeouts{Read: time.Millisecond}}, 504, "timeout:1"},
		"a closed socket":   {abort, routing.Rule{}, 502, "bad-response:1"},
		"TLS to plain HTTP": {answer(200), routing.Rule{Backends: withTLS}, 502, "tls:1"},
		"huge headers":      {answer(200, "X: "+strings.Repeat("x", 2<<20)), routing.Rule{}, 502, "headers-too-large:1"},
		"another address":   {answer(200), routing.Rule{AllowSources: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}, 403, "source-denied:1"},
		"a redirect":        {answer(302, "Location: /login"), routing.Rule{}, 302, ""},
		"a redirect loop":   {answer(301, "Location: https://a.test/page?q"), routing.Rule{}, 301, "redirect-loop:1"},
		"a cookie test":     {answer(302, "Location: /page?q", "Set-Cookie: a=b"), routing.Rule{}, 302, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, Config{})
			if test.pod != nil {
				s.pods("web", test.pod)
			} else {
				closed := must(net.Listen("tcp", "127.0.0.1:0"))
				closed.Close()
				s.endpoints("web", netip.MustParseAddrPort(closed.Addr().String()))
			}
			if test.rule.Backends == nil {
				test.rule.Backends = to("web")
			}
			s.route(&test.rule)
			s.get("/page?q").want(test.status)
			equal(t, "outcomes", s.outcomes(), "map["+test.want+"]")
		})
	}
}

func TestRequestsToAFormerHostCountForItsRoute(t *testing.T) {
	s := newSite(t, Config{})
	rule := &routing.Rule{Status: 200}
	s.route(rule)
	s.serve(routing.Host{Name: "typo.test", Rules: []*routing.Rule{rule}})
	s.raw("GET / HTTP/1.1\r\nHost: a.test\r\n\r\n").want(404)
	s.raw("GET / HTTP/1.1\r\nHost: never.test\r\n\r\n").want(404)
	equal(t, "outcomes", s.outcomes(), "map[no-route:1]")
}

func TestAClientThatGivesUp(t *testing.T) {
	s := newSite(t, Config{})
	arrived := make(chan struct{})
	s.pods("web", func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-r.Context().Done()
	})
	s.route(&routing.Rule{Backends: to("web")})
	conn := s.dial("80")
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	<-arrived
	conn.Close()
	equal(t, "outcomes", s.outcomes(), "map[abandoned:1]")
}
