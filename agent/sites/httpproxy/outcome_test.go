package httpproxy

import (
	"crypto/tls"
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
	s.wantOnly(nodestats.Abandoned)
}

// ofEndpoints returns the sum of all endpoints' counters.
func (s *site) ofEndpoints() (sum nodestats.Counter) {
	for c := range s.proxy.EndpointCounters("") {
		sum.Started += c.Started
		sum.Total += c.Total
		sum.Failed += c.Failed
		sum.Open.Requests += c.Open.Requests
		sum.Outcomes.Add(c.Outcomes)
	}
	return sum
}

// wantOnly checks that the route and the endpoint have each counted one request, with the given outcome.
func (s *site) wantOnly(outcome nodestats.Outcome) {
	s.t.Helper()
	want := nodestats.Traffic{Total: 1}
	want.Outcomes.Add(nodestats.Outcomes{outcome: 1})
	if outcome.IsFailure() {
		want.Failed = 1
	}
	describe := func(t nodestats.Traffic) string {
		return fmt.Sprint(t.Failed, " of ", t.Total, " failed, ", t.Outcomes)
	}
	s.outcomes()
	for c := range s.proxy.Counters() {
		equal(s.t, "the route", describe(c.Traffic), describe(want))
	}
	c := s.ofEndpoints()
	equal(s.t, "the endpoint", describe(c.Traffic), describe(want))
	equal(s.t, "started", c.Started, 1)
	equal(s.t, "open", c.Open.Requests, 0)
}

// beginBody sends the head of a response and a part of its body.
func beginBody(w http.ResponseWriter, length string) {
	w.Header().Set("Content-Type", "text/plain")
	if length != "" {
		w.Header().Set("Content-Length", length)
	}
	fmt.Fprint(w, "part")
	http.NewResponseController(w).Flush()
}

func TestOutcomesOfBodies(t *testing.T) {
	cutOff := func(*http.Request) { panic(http.ErrAbortHandler) }
	stall := func(r *http.Request) { <-r.Context().Done() }
	impatient := routing.Timeouts{Read: 300 * time.Millisecond}
	for name, test := range map[string]struct {
		length string
		then   func(*http.Request)
		rule   routing.Rule
		want   nodestats.Outcome
	}{
		"whole":                   {"", func(*http.Request) {}, routing.Rule{Compress: true}, ""},
		"cut off":                 {"1000", cutOff, routing.Rule{}, nodestats.BrokenBody},
		"cut off without length":  {"", cutOff, routing.Rule{}, nodestats.BrokenBody},
		"cut off and compressed":  {"1000", cutOff, routing.Rule{Compress: true}, nodestats.BrokenBody},
		"shorter than its length": {"1000", func(*http.Request) {}, routing.Rule{}, nodestats.BrokenBody},
		"stalled":                 {"1000", stall, routing.Rule{Timeouts: impatient}, nodestats.BrokenBody},
		"an idle stream":          {"", stall, routing.Rule{Timeouts: impatient}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
				hasHead := make(chan struct{})
				s.pods("web", func(w http.ResponseWriter, r *http.Request) {
					beginBody(w, test.length)
					<-hasHead
					test.then(r)
				})
				rule := test.rule
				rule.Backends = web
				s.route(&rule)
				answer, err := s.open("GET /", nil, "Accept-Encoding: gzip")
				close(hasHead)
				s.read("GET /", answer, err)
				s.wantOnly(test.want)
			})
		})
	}
}

func TestOutcomesOfGRPC(t *testing.T) {
	for status, want := range map[string]nodestats.Outcome{
		"0": "", "5": "", "16": "", "12": nodestats.NotFound, "13": nodestats.GRPCFailed, "14": nodestats.GRPCFailed, "": nodestats.GRPCFailed,
	} {
		for _, isTrailersOnly := range []bool{false, true} {
			t.Run(fmt.Sprintf("status %q, trailers only %v", status, isTrailersOnly), func(t *testing.T) {
				s := newSite(t, Config{})
				s.useClient(true, &tls.Config{InsecureSkipVerify: true})
				s.pods("web", func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Content-Type", "application/grpc")
					name := "Grpc-Status"
					if !isTrailersOnly {
						w.Write(make([]byte, 5))
						name = http.TrailerPrefix + name
					}
					if status != "" {
						w.Header().Set(name, status)
					}
				})
				web := to("web")
				web[0].HTTP2 = true
				s.route(&routing.Rule{Backends: web})
				s.send("POST /", strings.NewReader("call"), "Content-Type: application/grpc").want(200)
				s.wantOnly(want)
			})
		}
	}
}

func TestAStreamIsOpenButNotWaitingAndItsClientMayLeave(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		mayBegin := make(chan struct{})
		s.pods("web", func(w http.ResponseWriter, r *http.Request) {
			<-mayBegin
			beginBody(w, "")
			<-r.Context().Done()
		})
		answers := make(chan *http.Response)
		go func() { answers <- must(s.open("GET /", nil)) }()
		eventually(t, "the request waits", func() bool { return s.ofEndpoints().Started == 1 })
		close(mayBegin)
		answer := <-answers
		c := s.ofEndpoints()
		equal(t, "started, total and open", fmt.Sprint(c.Started, c.Total, c.Open.Requests), "0 0 1")
		answer.Body.Close()
		s.wantOnly("")
	})
}

func TestADrainDoesNotBreakABody(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", func(w http.ResponseWriter, r *http.Request) {
		beginBody(w, "")
		<-r.Context().Done()
	})
	s.route(&routing.Rule{Backends: to("web")})
	defer must(s.open("GET /", nil, "Accept: text/event-stream")).Body.Close()
	s.proxy.clients.server.CloseIdle()
	s.wantOnly("")
}

func TestABrokenRequestBodyIsNotThePodsFailure(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo("a"))
	s.route(&routing.Rule{Backends: to("web")})
	s.raw("POST / HTTP/1.1\r\nHost: a.test\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\nnonsense\r\n").want(400)
	equal(t, "the route", s.outcomes(), "map[400:1]")
	equal(t, "the endpoint", fmt.Sprint(s.ofEndpoints().Outcomes), "map[abandoned:1]")
}

func TestAnEndpointKeepsItsRefusalWhenEndpointsChange(t *testing.T) {
	s := newSite(t, Config{})
	working := s.pods("web", echo("a"))[0]
	closed := must(net.Listen("tcp", "127.0.0.1:0"))
	closed.Close()
	refusing := addrPort(closed.Addr())
	s.endpoints("web", working, refusing)
	s.route(&routing.Rule{Backends: to("web")})
	s.get("/").want(200)
	s.get("/").want(200)
	equal(t, "the route", s.outcomes(), "map[]")
	for _, addrs := range [][]netip.AddrPort{{working, refusing}, {refusing}, nil} {
		s.endpoints("web", addrs...)
		c := s.ofEndpoints()
		equal(t, "the endpoints", fmt.Sprint(c.Failed, c.Total, c.Outcomes), "1 3 map[refused:1]")
	}
	for i := range s.proxy.endpoints.former {
		s.proxy.endpoints.former[i].removed = time.Now().Add(-2 * formerEndpointMemory)
	}
	equal(t, "requests of long gone endpoints", s.ofEndpoints().Total, 0)
}
