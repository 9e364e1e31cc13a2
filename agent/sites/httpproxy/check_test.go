package httpproxy

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
)

// loopback returns another address of this machine, because a check tells pods by their addresses.
func loopback(n byte) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, n}) }

// podAt starts a pod at loopback(n). Without a handler, it refuses connections.
func (s *site) podAt(n byte, handler http.HandlerFunc) netip.AddrPort {
	l := must(net.Listen("tcp", loopback(n).String()+":0"))
	if handler == nil {
		l.Close()
	} else {
		server := &http.Server{Handler: handler, Protocols: protocols(true, true)}
		go server.Serve(l)
		s.t.Cleanup(func() { server.Close() })
	}
	return addrPort(l.Addr())
}

// check returns the results as "HOST/PATH SERVICE POD OUTCOME".
func (s *site) check(check nodestats.Check) string {
	var lines []string
	for _, r := range s.proxy.Check(check) {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(r.Host, r.Path, " ", r.Service, " ", r.Pod, " ", r.Outcome)))
	}
	return strings.Join(lines, "; ")
}

func pathTo(path, service string) *routing.Rule {
	return &routing.Rule{Match: routing.Match{Path: path}, Backends: to(service)}
}

// recordingPod answers with 200, and describes the requests that it has got.
func recordingPod(describe func(*http.Request) string) (pod http.HandlerFunc, seen func() string) {
	var mu sync.Mutex
	var all []string
	pod = func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		all = append(all, describe(r))
	}
	return pod, func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(slices.Sorted(slices.Values(all)), "; ")
	}
}

func TestACheckRequestsOnlyOpenDeclaredPaths(t *testing.T) {
	everyone := []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
	password := &routing.BasicAuth{Realm: "staff"}
	staffOnly := &routing.Guard{Rules: []*routing.Rule{{Source: routing.Source{Name: "other"}, BasicAuth: password}}}
	forbid := &routing.Snippet{Steps: []routing.Step{{Answer: &routing.Answer{Status: 403}}}}
	errorPages := &routing.ErrorPages{Codes: []int{403}, Backend: to("web")[0]}
	for name, change := range map[string]func(*routing.Rule){
		"a regular expression":    func(r *routing.Rule) { r.Match.PathType = routing.PathRegex },
		"another method":          func(r *routing.Rule) { r.Match.Method = "POST" },
		"a header":                func(r *routing.Rule) { r.Match.Headers = []routing.ValueMatch{{Name: "X", Value: "y"}} },
		"a query":                 func(r *routing.Rule) { r.Match.Query = []routing.ValueMatch{{Name: "x", Value: "y"}} },
		"a challenge":             func(r *routing.Rule) { r.Match.Path = challengePath + "token" },
		"gRPC":                    func(r *routing.Rule) { r.Backends[0].GRPC = true },
		"no weight":               func(r *routing.Rule) { r.Backends[0].Weight = 0 },
		"a foreign Service":       func(r *routing.Rule) { r.Backends[0].Endpoints.Namespace = "other" },
		"a foreign site":          func(r *routing.Rule) { r.Source.Namespace = "other" },
		"a skipped Service":       func(r *routing.Rule) { r.Backends = to("skipped") },
		"a redirect":              func(r *routing.Rule) { r.Filters.Redirect = &routing.Redirect{Hostname: "b.test"} },
		"a backend's redirect":    func(r *routing.Rule) { r.Backends[0].Filters.Redirect = &routing.Redirect{Hostname: "b.test"} },
		"a fixed status":          func(r *routing.Rule) { r.Status = 403 },
		"a snippet's answer":      func(r *routing.Rule) { r.Snippets = []*routing.Snippet{forbid} },
		"a password":              func(r *routing.Rule) { r.BasicAuth = password },
		"external authentication": func(r *routing.Rule) { r.ExternalAuth = &routing.ExternalAuth{Backend: &to("web")[0]} },
		"allowed sources":         func(r *routing.Rule) { r.AllowSources = everyone },
		"denied sources":          func(r *routing.Rule) { r.DenySources = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")} },
		"a guard":                 func(r *routing.Rule) { r.Guards = []*routing.Guard{staffOnly} },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, Config{})
			pod, seen := recordingPod(func(r *http.Request) string { return r.RequestURI })
			s.pods("web", pod)
			skipped := pathTo("/skipped", "web")
			skipped.ErrorPages = errorPages
			change(skipped)
			s.route(skipped, pathTo("/", "web"))
			equal(t, "results", s.check(nodestats.Check{SkippedServices: []string{"skipped"}}), "a.test/ web 127.0.0.1")
			equal(t, "requests", seen(), "/")
		})
	}
}

func TestChecksComeFromManyReservedAddresses(t *testing.T) {
	s := newSite(t, Config{})
	pod, seen := recordingPod(func(r *http.Request) string { return r.Header.Get("X-Real-IP") })
	s.pods("web", pod)
	s.route(pathTo("/", "web"))
	for range 20 {
		s.check(nodestats.Check{})
	}
	clients := slices.Compact(strings.Split(seen(), "; "))
	isForeign := func(client string) bool { return !strings.HasPrefix(client, "192.0.2.") }
	if len(clients) < 5 || slices.ContainsFunc(clients, isForeign) {
		t.Errorf("the clients were %v", clients)
	}
}

func TestACheckSkipsStreamsAndClientCertificates(t *testing.T) {
	s := newSite(t, Config{})
	hosts := []routing.Host{{Rules: []*routing.Rule{pathTo("/", "web")}}}
	s.listen(routing.Listener{Port: 1, Protocol: routing.TLSPassthrough, Hosts: hosts}, routing.Listener{Port: 2, Protocol: routing.TLSTerminate, Hosts: hosts},
		routing.Listener{Port: 3, Protocol: routing.HTTPS, ClientAuth: &routing.ClientAuth{}, Hosts: hosts})
	equal(t, "results", s.check(nodestats.Check{}), "")
}

func TestACheckArrivesLikeAVisitor(t *testing.T) {
	s := newSite(t, Config{})
	pod, seen := recordingPod(func(r *http.Request) string {
		return fmt.Sprint(r.Header.Get("X-Forwarded-Proto"), "://", r.Host, r.RequestURI, " ", r.Proto, " ", r.UserAgent())
	})
	s.pods("web", pod)
	rewritten := pathTo("/app", "web")
	rewritten.RedirectToHTTPS = true
	rewritten.Filters.RewritePath = &routing.PathRewrite{Type: routing.ReplacePrefix, Value: "/v2"}
	rewritten.Backends[0].Filters.RewriteHost = "inner.test"
	rewritten.Backends[0].HTTP2 = true
	s.serve(routing.Host{Name: "a.test", Rules: []*routing.Rule{rewritten}},
		routing.Host{Name: "*.b.test", SingleLabel: true, Rules: []*routing.Rule{pathTo("/a b/", "web")}}, routing.Host{Rules: []*routing.Rule{pathTo("", "web")}})
	equal(t, "results", s.check(nodestats.Check{}), "web 127.0.0.1; a.test/app web 127.0.0.1; *.b.test/a b/ web 127.0.0.1")
	equal(t, "requests", seen(), "http://holt-guard.b.test/a%20b/ HTTP/1.1 holt-guard/1; http://localhost/ HTTP/1.1 holt-guard/1; "+
		"https://inner.test/v2 HTTP/2.0 holt-guard/1")
}

func TestACheckClassifiesEachPod(t *testing.T) {
	for _, isHTTP2 := range []bool{false, true} {
		t.Run(fmt.Sprint("HTTP/2 ", isHTTP2), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, Config{})
			var check nodestats.Check
			var addrs []netip.AddrPort
			var want []string
			add := func(outcome nodestats.Outcome, pod http.HandlerFunc) {
				addr := s.podAt(byte(len(addrs)+1), pod)
				addrs = append(addrs, addr)
				check.Pods = append(check.Pods, addr.Addr())
				want = append(want, strings.TrimSpace(fmt.Sprint("a.test/ web ", addr.Addr(), " ", outcome)))
			}
			add("", echo("a"))
			add(nodestats.ConnectionRefused, nil)
			add(nodestats.NotFound, http.NotFound)
			add("500", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) })
			add("", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) })
			add(nodestats.Timeout, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			add(nodestats.BrokenBody, func(w http.ResponseWriter, _ *http.Request) { beginBody(w, "1000") })
			add(nodestats.BrokenBody, func(w http.ResponseWriter, r *http.Request) {
				beginBody(w, "1000")
				<-r.Context().Done()
			})
			add("", func(w http.ResponseWriter, r *http.Request) {
				beginBody(w, "")
				<-r.Context().Done()
			})
			add("", func(w http.ResponseWriter, r *http.Request) {
				for r.Context().Err() == nil {
					w.Write(make([]byte, bufferSize))
				}
			})
			s.endpoints("web", addrs...)
			rule := pathTo("/", "web")
			rule.Backends[0].HTTP2 = isHTTP2
			rule.Retry = &routing.Retry{Attempts: 2, Codes: []int{500}}
			s.route(rule, pathTo("/elsewhere", "other"))
			check.Pods = append(check.Pods, loopback(200), check.Pods[0]) // not an endpoint, and a repetition
			equal(t, "results", s.check(check), strings.Join(want, "; "))
		})
	}
}

func TestACheckWithoutPodsGoesWhereVisitorsGo(t *testing.T) {
	s := newSite(t, Config{})
	s.endpoints("web", s.podAt(1, nil), s.podAt(2, echo("a")))
	split := pathTo("/", "web")
	split.Backends = append(split.Backends, to("canary")[0])
	split.Backends[1].Canary = true
	s.route(pathTo("/empty", "empty"), split)
	for range 10 {
		equal(t, "results", s.check(nodestats.Check{}), "a.test/empty empty invalid IP no-endpoint; a.test/ web 127.0.0.2")
	}
}

func TestACheckLeavesNoTrace(t *testing.T) {
	var log bytes.Buffer
	var wakes atomic.Int32
	s := newSite(t, Config{Settings: Settings{AccessLog: &log}, Wake: func(appsleep.WakeRequest) { wakes.Add(1) }})
	s.endpoints("web", s.podAt(1, nil), s.podAt(2, echo("a")))
	mirror, mirrored := recordingPod(func(r *http.Request) string { return r.UserAgent() })
	s.pods("mirror", mirror)
	rule := pathTo("/", "web")
	rule.Limits = &routing.Limits{PerMinute: 1, BurstFactor: 1}
	rule.Filters.Mirrors = []routing.Mirror{{Backend: to("mirror")[0], Fraction: 1}}
	s.pods("sleeper", echo("still stopping"))
	s.proxy.SetMark(types.NamespacedName{Name: "sleeper"}, appsleep.MarkAsleep(1))
	s.route(pathTo("/sleeper", "sleeper"), rule)
	web := types.NamespacedName{Name: "web"}
	s.proxy.SetMark(web, appsleep.MarkAwake)
	activity := s.proxy.endpoints.activities.of(web)
	lastUsed := activity.lastUsed.Load()

	for range 3 {
		got := s.check(nodestats.Check{Pods: []netip.Addr{loopback(1), loopback(2)}})
		equal(t, "results", got, "a.test/ web 127.0.0.1 refused; a.test/ web 127.0.0.2")
		equal(t, "results without pods", s.check(nodestats.Check{}), "a.test/ web 127.0.0.2")
	}
	for c := range s.proxy.Counters() {
		equal(t, c.Path+" is idle", c.IsIdle(), true)
	}
	equal(t, "requests to endpoints", s.ofEndpoints().Started, 0)
	for _, e := range s.proxy.endpoints.countedIn("") {
		equal(t, e.address+" is avoided", e.retryAt.Load() != 0, false)
	}
	equal(t, "last use", activity.lastUsed.Load(), lastUsed)
	equal(t, "wakes", wakes.Load(), 0)
	s.proxy.accessLog.wait(context.Background())
	equal(t, "access log", log.String(), "")
	equal(t, "mirrored requests", mirrored(), "")
}

func TestACheckOfManyPathsCoversEachService(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("large", echo("a"))
	s.pods("small", echo("a"))
	rules := []*routing.Rule{pathTo("/the/longest/path", "small")}
	for i := range 1000 {
		rules = append(rules, pathTo(fmt.Sprint("/", i), "large"))
	}
	s.route(rules...)
	counts := map[string]int{}
	for _, r := range s.proxy.Check(nodestats.Check{}) {
		counts[r.Service]++
	}
	if !maps.Equal(counts, map[string]int{"small": 1, "large": nodestats.MaxCheckedPaths - 1}) {
		t.Errorf("the Services got %v requests", counts)
	}
	equal(t, "the next check", s.check(nodestats.Check{}), s.check(nodestats.Check{}))
}

func TestAHangingPodGetsFewRequestsAndDoesNotHoldUpOthers(t *testing.T) {
	t.Parallel()
	s := newSite(t, Config{})
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	s.endpoints("web", s.podAt(1, hang), s.podAt(2, echo("a")))
	var rules []*routing.Rule
	for i := range 10 {
		rules = append(rules, pathTo(fmt.Sprint("/", i), "web"))
	}
	s.route(rules...)
	counts := map[nodestats.Outcome]int{}
	for _, r := range s.proxy.Check(nodestats.Check{Pods: []netip.Addr{loopback(1), loopback(2)}}) {
		counts[r.Outcome]++
	}
	equal(t, "outcomes", fmt.Sprint(counts), fmt.Sprint(map[nodestats.Outcome]int{"": len(rules), nodestats.Timeout: checkLanes}))
}
