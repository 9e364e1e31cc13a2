package httpproxy

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

func fixed(status int, match routing.Match) *routing.Rule {
	return &routing.Rule{Status: status, Match: match}
}

func always(status int) []*routing.Rule { return []*routing.Rule{{Status: status}} }

func TestHostsAndListeners(t *testing.T) {
	s := newSite(t, Config{})
	only := []*routing.Rule{fixed(211, routing.Match{Path: "/only"})}
	s.listen(routing.Listener{Port: 80, Protocol: routing.HTTP, Hosts: []routing.Host{
		{Rules: always(210)}, {Name: "a.test", Rules: only}, {Name: "final.test", Final: true, Rules: only},
		{Name: "*.test", Rules: always(212)}, {Name: "*.one.test", SingleLabel: true, Rules: always(213)},
	}}, routing.Listener{Port: 80, Protocol: routing.HTTP, Hostname: "*.isolated.test"})
	for target, status := range map[string]int{
		"other": 210, "test": 210, "A.Test.:80/only": 211, "a.test": 212, "final.test": 404, "x.one.test": 213, "x.y.one.test": 212, "x.isolated.test": 404,
	} {
		s.get("http://" + target).want(status)
	}
	s.listen(routing.Listener{Port: 80, Protocol: routing.HTTP},
		routing.Listener{Address: netip.MustParseAddr("127.0.0.1"), Port: 80, Protocol: routing.HTTP, Hosts: []routing.Host{{Rules: always(214)}}})
	s.get("http://other").want(214)
}

func TestMatches(t *testing.T) {
	s := newSite(t, Config{})
	v := []routing.ValueMatch{{Name: "v", Value: "1"}}
	s.route(fixed(500, routing.Match{PathType: routing.PathRegex, Path: "("}),
		fixed(210, routing.Match{PathType: routing.PathExact, Path: "/a"}), fixed(211, routing.Match{Path: "/a/"}),
		fixed(212, routing.Match{PathType: routing.PathStringPrefix, Path: "/a"}), fixed(213, routing.Match{PathType: routing.PathRegex, Path: "^/r/.*$"}),
		fixed(214, routing.Match{Query: v}), fixed(215, routing.Match{Headers: v}), fixed(216, routing.Match{Cookies: v}), fixed(217, routing.Match{Method: "PUT"}))
	for target, status := range map[string]int{"/a": 210, "/a/": 211, "/a/b": 211, "/ab": 212, "/r/%0A": 213, "/?v=1": 214, "/?v=2&v=1": 404} {
		s.get(target).want(status)
	}
	s.get("/", "V: 1").want(215)
	s.get("/", "Cookie: u=2; v=1").want(216)
	s.send("PUT /", nil).want(217)
}

func TestSpellingsOfHostsAndPaths(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo(""))
	s.route(fixed(403, routing.Match{Path: "/admin"}), &routing.Rule{Backends: to("web")})
	ask := func(target, host string) reply {
		return s.raw("GET " + target + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n")
	}
	for target := range strings.FieldsSeq("//admin /x/../admin /x/%2e%2E/admin /%61dmin /./admin /../admin /%2fadmin http://a.test/admin") {
		ask(target, "a.test").want(403)
	}
	for target := range strings.FieldsSeq(`/x/..%2fadmin /x/..;/admin /x\..\admin /admin%00 /admin#x /%zz * a:b http://u@a.test/`) {
		ask(target, "a.test").want(400)
	}
	for _, host := range []string{"a.test:80@b.test", "a.test/x", "a..test", ".test", "*.test", "a.test:x", "a.test b", `a.test"`, "\u212a.test", ""} {
		ask("/", host).want(400)
	}
	ask("/a//b%2Fc/./{d}?x=%zz;y", "a.test").want(200, "Target: /a//b%2Fc/{d}?x=%zz;y")
	ask("http://a.test", "b.test").want(200, "Got-Host: a.test")
	s.raw("CONNECT a.test:80 HTTP/1.1\r\nHost: a.test\r\n\r\n").want(400)
}

func TestRewrites(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo(""))
	prefix := routing.Match{Path: "/old"}
	regex := routing.Match{PathType: routing.PathRegex, Path: "^/old(.*)"}
	for _, c := range []struct {
		match               routing.Match
		kind                routing.RewriteType
		value, target, want string
	}{
		{prefix, routing.ReplaceFullPath, "/a b\r\n", "/old/x?q", "/a%20b%0D%0A?q"},
		{prefix, routing.ReplacePrefix, "/new/", "//%6fld/a%2Fb", "/new/a%2Fb"},
		{prefix, routing.ReplacePrefix, "/", "/old", "/"},
		{routing.Match{Path: "/"}, routing.ReplacePrefix, "/new", "/x", "/new/x"},
		{regex, routing.ReplaceTemplate, "$1$7", "/old/%3F%0D%0A", "/%3F%0D%0A"},
		{regex, routing.ReplaceTemplate, "/?p=$1", "/olda&b?q", "/?p=a%26b&q"},
		{regex, routing.ReplaceTemplate, "/files/$1", "/old../key", ""},
	} {
		s.route(&routing.Rule{Match: c.match, Backends: to("web"), Filters: routing.Filters{RewriteHost: "b.test", RewritePath: &routing.PathRewrite{Type: c.kind, Value: c.value}}})
		if c.want == "" {
			s.get(c.target).want(400)
		} else {
			s.get(c.target).want(200, "Target: "+c.want, "Got-Host: b.test")
		}
	}
}

func TestRedirects(t *testing.T) {
	s := newSite(t, Config{})
	for want, spec := range map[string]routing.Redirect{
		"http://a.test//x/%0A?q":             {Scheme: "http"},
		"https://b.test:8443/new?q":          {Hostname: "b.test", Port: 8443, Path: &routing.PathRewrite{Value: "/new"}},
		"https://www.a.test//x/%0A?q&$other": {URL: "$scheme://www.$host$uri$is_args$args&$other"},
		"/x/%0A?q":                           {URL: "$request_uri"},
	} {
		s.route(&routing.Rule{RedirectToHTTPS: true, Filters: routing.Filters{Redirect: &spec}})
		s.get("//x/%0A?q").want(302, "Location: "+want)
	}
	s.get("http://a.test:80/x?q", "X-Forwarded-Proto: https").want(308, "Location: https://a.test/x?q")
}

func TestHeaderChanges(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo("one"))
	changes := routing.HeaderChanges{
		Remove: []string{"pod"}, Add: []routing.Header{{Name: "add", Value: "$host"}},
		Set: []routing.Header{{Name: "set", Value: "new"}, {Name: "content-length", Value: "9"}, {Name: "strict-transport-security", Value: "max-age=1"}},
	}
	web := to("web")
	web[0].Filters.RequestHeaders = changes
	s.route(&routing.Rule{Backends: web, Filters: routing.Filters{ResponseHeaders: changes}})
	s.get("/", "Pod: x", "Set: old", "Add: old", "Connection: set, hop", "Hop: x", "Proxy: x").
		want(200, "Pod", "Got-Pod", "Got-Set: new", "Got-Add: old,$host", "Got-Hop", "Got-Proxy", "Set: new", "Strict-Transport-Security: max-age=1")
	s.get("http://a.test").want(200, "Strict-Transport-Security")

	const twoLines = "x\r\nExtra: y"
	for _, f := range []routing.Filters{
		{RequestHeaders: routing.HeaderChanges{Set: []routing.Header{{Name: "a", Value: twoLines}}}},
		{ResponseHeaders: routing.HeaderChanges{Add: []routing.Header{{Name: twoLines}}}},
		{RewriteHost: twoLines}, {Redirect: &routing.Redirect{URL: twoLines}},
	} {
		s.route(&routing.Rule{Backends: web, Filters: f})
		s.get("/").want(500, "Extra")
	}
}

func TestClientAddresses(t *testing.T) {
	s := newSite(t, Config{})
	ranges := func(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }
	s.pods("web", echo(""))
	s.route(&routing.Rule{Match: routing.Match{Path: "/office"}, Status: 200, AllowSources: ranges("192.0.2.0/24"), DenySources: ranges("192.0.2.9/32")},
		&routing.Rule{Backends: to("web")})
	claims := []string{"X-Forwarded-For: 192.0.2.9, 192.0.2.1", "X_Real_IP: x", "X-Forwarded-Proto: http", "Forwarded: for=x"}
	s.get("/", claims...).want(200, "Got-X-Forwarded-For: 127.0.0.1", "Got-X_Real_IP", "Got-X-Forwarded-Proto: https", "Got-X-Forwarded-Port: 443",
		`Got-Forwarded: for=127.0.0.1;host="a.test";proto=https`)
	s.get("/office", claims...).want(403)

	s.proxy.SetSettings(Settings{TrustedProxies: ranges("127.0.0.0/8")})
	s.get("/", claims...).want(200, "Got-X-Forwarded-For: 192.0.2.9, 192.0.2.1, 127.0.0.1", "Got-X-Real-IP: 192.0.2.1", "Got-X-Forwarded-Proto: http")
	s.get("/office", claims...).want(200)
	s.get("/office", "X-Forwarded-For: 192.0.2.1, ::ffff:192.0.2.9").want(403)

	const get = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n"
	s.raw("PROXY UNKNOWN\r\n" + get).want(400)
	s.proxy.SetSettings(Settings{ProxyProtocolFrom: ranges("127.0.0.0/8")})
	for header, client := range proxyHeaders {
		if client == "" {
			s.raw(header + get).want(failed)
		} else {
			s.raw(header+get).want(200, "Got-X-Forwarded-For: "+client)
		}
	}
}

// proxyHeaders maps PROXY headers to the client's address, or to "" if they are invalid.
var proxyHeaders = map[string]string{
	"PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\n": "192.0.2.1",
	"PROXY TCP6 2001:db8::1 ::1 1 80\r\n":     "2001:db8::1",
	"PROXY UNKNOWN\r\n":                       "127.0.0.1",
	"PROXY TCP4 ::1 ::1 1 80\r\n":             "",
	"":                                        "",

	proxySignature + "\x21\x11\x00\x0f\xc0\x00\x02\x01addrports\x00\x00": "192.0.2.1",
	proxySignature + "\x20\x00\x00\x00":                                  "127.0.0.1",
	proxySignature + "\x21\x21\x00\x01x":                                 "",
}

func TestTLSTerminatedByLoadBalancer(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo(""))
	s.route(&routing.Rule{Backends: to("web"), RedirectToHTTPS: true})
	s.proxy.SetSettings(Settings{ProxyProtocolFrom: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	const (
		get     = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n"
		line    = "PROXY TCP4 192.0.2.1 192.0.2.2 "
		port80  = "\x00\x50"
		port443 = "\x01\xbb"
	)
	block4 := proxySignature + "\x21\x11\x00\x0c" + strings.Repeat("\x20", 2*4)
	block6 := proxySignature + "\x21\x21\x00\x24" + strings.Repeat("\x20", 2*16)
	for _, header := range []string{line + "80 443\r\n", block4 + port80 + port443, block6 + port80 + port443} {
		s.raw(header+get).want(200, "Got-X-Forwarded-Proto: https", "Got-X-Forwarded-Port: 443")
	}
	// The client chooses the source port, so that port must not count.
	for _, header := range []string{line + "443 80\r\n", block4 + port443 + port80, block6 + port443 + port80, "PROXY UNKNOWN\r\n"} {
		s.raw(header+get).want(308, "Location: https://a.test/")
	}

	s.listen(routing.Listener{Port: 443, Protocol: routing.HTTP, Hosts: []routing.Host{{Rules: []*routing.Rule{{Backends: to("web")}}}}})
	conn := s.dial("443")
	io.WriteString(conn, line+"80 443\r\n"+get)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	s.read("a plain HTTP listener on port 443", answer, err).want(200, "Got-X-Forwarded-Proto: http")
}

func TestCORS(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Status: 401, Filters: routing.Filters{CORS: &routing.CORS{
		AllowOrigins: []string{"https://*.b.test:443"}, AllowMethods: []string{"*"}, AllowHeaders: []string{"a", "b"}, AllowCredentials: true, MaxAge: time.Minute,
	}}})
	const allow = "Access-Control-Allow-"
	s.send("OPTIONS /", nil, "Origin: https://x.y.b.test", "Access-Control-Request-Method: PUT").
		want(204, allow+"Origin: https://x.y.b.test", allow+"Methods: PUT", allow+"Headers: a, b", "Access-Control-Max-Age: 60")
	s.get("/", "Origin: https://x.b.test").want(401, allow+"Credentials: true", allow+"Methods")
	for origin := range strings.FieldsSeq("https://b.test http://x.b.test https://x.b.test.c https://c/.b.test https://x.b.test:1 null") {
		s.get("/", "Origin: "+origin).want(401, allow+"Origin", "Vary: Origin")
	}
}

func TestWeights(t *testing.T) {
	s := newSite(t, Config{})
	backends := slices.Concat(to("web"), to("invalid"), to("empty"))
	backends[0].Weight = 3
	backends[1].Invalid = true
	backends[2].Weight = 0
	s.pods("web", echo(""))
	s.route(&routing.Rule{Backends: backends})
	counts := map[int]int{}
	for range 100 {
		counts[s.get("/").status]++
	}
	if counts[200] < 70 || counts[500] < 20 || len(counts) != 2 {
		t.Errorf("the statuses for weights of 3 to 1 are %v", counts)
	}
}

func TestStickySessions(t *testing.T) {
	s := newSite(t, Config{})
	other := newSite(t, Config{})
	rule := &routing.Rule{Backends: to("web"), Sticky: &routing.Sticky{Name: "id", Lifetime: time.Hour}}
	s.route(rule)
	other.route(rule)
	other.endpoints("web", s.pods("web", echo("one"), echo("two"))...)
	got := s.get("/").header
	cookie, attributes, _ := strings.Cut("Cookie: "+got.Get("Set-Cookie"), "; ")
	equal(t, "attributes", attributes, "Path=/; HttpOnly; Secure")
	for range 4 {
		other.get("/", cookie).want(200, "Pod: "+got.Get("Pod"), "Set-Cookie")
	}
	equal(t, "new cookies after the session's end", len(s.get("/", cookie[:len(cookie)-1]).header["Set-Cookie"]), 1)
	s.pods("web", echo("three"))
	equal(t, "new cookies after the pod's end", len(s.get("/", cookie).want(200, "Pod: three").header["Set-Cookie"]), 1)
}

func TestCompression(t *testing.T) {
	s := newSite(t, Config{})
	text := strings.Repeat("text ", 20000)
	s.pods("web", echo(""))
	s.route(&routing.Rule{Backends: to("web"), Compress: true})
	post := func(body, accepted string) reply {
		return s.send("POST /", strings.NewReader(body), "Accept-Encoding: "+accepted)
	}
	got := post(text, "br, gzip;q=0.5").want(200, "Content-Encoding: gzip")
	equal(t, "the text is the same", string(must(io.ReadAll(must(gzip.NewReader(strings.NewReader(got.body)))))) == text, true)
	post(text, "gzip;q=0").want(200, "Content-Encoding", "Vary: Accept-Encoding")
	post("short", "gzip").want(200, "Content-Encoding")
	post("GIF89a"+text, "gzip").want(200, "Content-Encoding")
}

func TestErrorPages(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web"), ErrorPages: &routing.ErrorPages{Codes: []int{404, 503}, Backend: to("pages")[0]}})
	equal(t, "the built-in page", s.get("/<b>").body, "503 Service Unavailable\nThe backend has no ready endpoint.\n")
	s.pods("pages", echo("pages"))
	s.get("/x").want(503, "Got-X-Code: 503", "Got-X-Original-URI: /x")
	s.pods("web", http.NotFound)
	s.get("/", "Cookie: a=b").want(404, "Pod: pages", "Got-Cookie")
	s.get("/", "X-Forwarded-For: 192.0.2.1").want(404, "Got-X-Forwarded-For: 127.0.0.1")
}

func TestHashing(t *testing.T) {
	nodes := []*site{newSite(t, Config{}), newSite(t, Config{})}
	addrs := nodes[0].pods("web", echo("0"), echo("1"), echo("2"))
	nodes[1].endpoints("web", addrs[1], addrs[0])
	counts := map[string]int{}
	for _, s := range nodes {
		s.route(&routing.Rule{Backends: to("web"), HashBy: "$arg_user"})
	}
	for i := range 300 {
		target := fmt.Sprint("/?user=", i)
		pod := nodes[0].get(target).want(200).header.Get("Pod")
		counts[pod]++
		nodes[0].get(target+"&again").want(200, "Pod: "+pod)
		if pod != "2" {
			nodes[1].get(target).want(200, "Pod: "+pod)
		}
	}
	equal(t, fmt.Sprint("all pods get keys: ", counts), min(counts["0"], counts["1"], counts["2"]) > 40, true)
	nodes[1].endpoints("web", addrs[0], refusingAddr(t))
	for i := range 30 {
		nodes[1].get(fmt.Sprint("/?user=", i)).want(200)
	}
}

func TestOldBrowsersGetNoSameSiteNone(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo(""))
	s.route(&routing.Rule{Backends: to("web"), Sticky: &routing.Sticky{Name: "s", SameSite: "None", SpareOldBrowsers: true}})
	for agent, want := range map[string]bool{"Chrome/66.0": false, "Chrome/140.0": true, "CPU iPhone OS 12_4": false, "": true} {
		equal(t, agent, strings.Contains(s.get("/", "User-Agent: "+agent).header.Get("Set-Cookie"), "SameSite=None"), want)
	}
}

func TestVariables(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echo(""))
	edit := func(name, value string) {
		s.route(&routing.Rule{Backends: to("web"),
			Snippets: []*routing.Snippet{{RequestHeaders: []routing.HeaderEdit{{Name: name, Value: routing.Template(value)}}}}})
	}
	edit("A", "$"+strings.Join(routing.Variables, " $")+" $"+strings.Join(routing.VariablePrefixes, "x $")+"x")
	equal(t, "a variable is left", strings.Contains(s.get("/").want(200).header.Get("Got-A"), "$"), false)
	edit("A", "$uri $arg_a $http_b")
	s.get("/%0D%0Ax?a=%0A", "B: $host").want(200, "Got-A: /%0D%0Ax %0A $host")
	edit("Host", "$http_b")
	s.get("/", "B: a b").want(400)
	edit("A", strings.Repeat("$http_b", 10))
	s.get("/", "B: "+strings.Repeat("b", 40_000)).want(400)
	edit("A", "a\r\nB: c")
	s.get("/").want(500)
	s.route(&routing.Rule{Filters: routing.Filters{Redirect: &routing.Redirect{URL: "/$arg_a/$http_b"}}})
	s.get("/?a=/g.test", "B: a b&c").want(302, "Location: /g.test/a+b%26c")
}
