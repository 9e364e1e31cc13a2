package ingress

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/sites/routing"
)

// agent/sites tests the routes through real HTTP.

var noObjects = Lookup{func(string, string) string { return "" }, func(string, string) *corev1.Service { return nil }}

func TestProblems(t *testing.T) {
	for reason, cases := range map[string][]string{
		"": {"proxy-body-size: 50M", "proxy-buffering: off", "cert-manager.io/cluster-issuer: x", "example.com/author: x", "auth-realm: x",
			"holt.dev/acme: false", "holt.dev/certificates: {}", "holt.dev/share-hosts: *", "holt.dev/compress: true",
			"auth-url: https://$host/oauth2/auth", "auth-url: https://login.example.com/?rd=$request_uri", "auth-url: http://check:8080/",
			"limit-rps: 1", "load-balance: round_robin", "proxy-redirect-from: default", "proxy-cookie-path: off", "enable-global-auth: false",
			"rewrite-target: /$uri$1$http_a"},
		AnnotationIgnored: {"proxy-body-size: m", "proxy-body-size: 99999999999g", "ssl-redirect: maybe", "limit-rate: 1", "enable-modsecurity: false",
			"holt.dev/compres: true", "rewrite-target: /$rest", "permanent-redirect: /$msec", "upstream-hash-by: $ssl_session_id", "limit-rps: many",
			"proxy-redirect-from: http://a/", "proxy-cookie-path: ~^/a /b", "proxy-cookie-path: / /a;deny all", "load-balance: ewma",
			"auth-cache-key: x", "satisfy: some", "backend-protocol: FCGI", "mirror-target: http://a.other.svc", "holt.dev/request-headers: a b: c",
			"traefik.ingress.kubernetes.io/router.entrypoints: web", "affinity: cookie; session-cookie-name: my session", "permanent-redirect: /a\nb"},
		RoutesClosed: {"server-snippet: x", "enable-modsecurity: true", "auth-tls-match-cn: x", "whitelist-source-range: 10.0.0.0/8, office",
			"whitelist-source-range: ,", "whitelist-source-ranges: 10.0.0.0/8", "auth-type: digest; auth-secret: s", "auth-secret: s", "auth-type: basic",
			"auth-type: basic; auth-secret: other/s", "auth-url: http://a.other.svc/", "auth-url: http://localhost/", "auth-url: http://[::1]/",
			"auth-url: http://169.254.0.7/", "auth-url: ftp://a/", "auth-url: https://$http_host/", "auth-url: https://$host/; Prefix *.h/ a",
			"enable-global-auth: true", "auth-tls-secret: missing", "proxy-ssl-verify: on", "traefik.ingress.kubernetes.io/router.middlewares: x",
			"ingress.kubernetes.io/auth-type: basic", "auth-url: http://check/; auth-method: GET POST",
			"auth-url: http://check/$ssl_client_s_dn", "alb.ingress.kubernetes.io/scheme: internal",
			"traefik.ingress.kubernetes.io/router.entrypoints: internal"},
	} {
		for _, c := range cases {
			in := ingresstest.New("i", strings.Split("Prefix h/ a; "+c, "; ")...)
			r := new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects)
			if got := append(r.Problems[in], Problem{})[0]; got.Reason != reason {
				t.Errorf("%s: %v, want %q", c, got, reason)
			}
			for _, l := range append(r.Named, r.HTTP, r.HTTPS) {
				for _, h := range l.Hosts {
					if closed := len(h.Rules[0].Backends) == 0; closed != (reason == RoutesClosed) {
						t.Errorf("%s: closed is %v at port %d", c, closed, l.Port)
					}
				}
			}
		}
	}
}

func TestDocumentedAnnotationsAreRead(t *testing.T) {
	page, err := os.ReadFile("../../../docs/network/ingress.md")
	_, section, found := strings.Cut(string(page), "## Annotations")
	if !found {
		t.Fatal("no section about annotations", err)
	}
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]*)").FindAllStringSubmatch(section, -1) {
		for _, name := range list(strings.ReplaceAll(row[1], "`", "")) {
			if s := newSite(ingresstest.New("i", name+": x"), noObjects); len(s.notes.read) == 0 && name != ShareAnnotation {
				t.Errorf("%s is not read", name)
			}
		}
	}
}

func TestSecretsStayInTheirNamespace(t *testing.T) {
	in := ingresstest.New("i", "tls a h", "auth-secret: default/b", "auth-tls-secret: other/c", "proxy-ssl-secret: d",
		"auth-type: basic", "backend-protocol: HTTPS")
	if got := slices.Sorted(maps.Keys(Secrets(in))); !slices.Equal(got, []string{"a", "b", "d"}) {
		t.Error(got)
	}
}

func TestOnlyTheHolderOfAHostGetsACertificate(t *testing.T) {
	older := ingresstest.New("z/i", "Prefix h/ a")
	newer := ingresstest.New("a/i", "tls s h g")
	newer.CreationTimestamp = metav1.Now()
	if got := TLSOf([]*networkingv1.Ingress{newer, older}); len(got) != 1 || !slices.Equal(got[0].Hosts, []string{"g"}) {
		t.Errorf("%+v", got)
	}
}

// With one cookie for the whole host, the sessions of two Services would overwrite each other.
func TestEachPathHasItsSessionCookie(t *testing.T) {
	for line, want := range map[string]string{"class holt": "/api /", "session-cookie-path: /x": "/x /x", "use-regex: true": " "} {
		in := ingresstest.New("i", "Prefix h/ a", "Prefix h/api/ b", "affinity: cookie", line)
		rules := new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects).HTTP.Hosts[0].Rules
		if got := rules[0].Sticky.Path + " " + rules[1].Sticky.Path; got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestPathsOfEqualLength(t *testing.T) {
	const catchAll = "ImplementationSpecific h/(.*) second"
	for _, lines := range [][]string{
		{catchAll, "Prefix h/auth first"},
		{"Prefix h/auth first", catchAll},
		{"ImplementationSpecific h/(.*)/v1x second", "ImplementationSpecific h/api/(.*) first"},
		{"ImplementationSpecific h/(a|b) first", "ImplementationSpecific h/[a-z] second"},
	} {
		older := ingresstest.New("a", lines[0], "use-regex: true")
		newer := ingresstest.New("b", lines[1], "use-regex: true")
		rules := new(Translator).Translate([]*networkingv1.Ingress{older, newer}, noObjects).HTTP.Hosts[0].Rules
		if got := rules[0].Backends[0].Endpoints.Service; got != "first" {
			t.Errorf("%q: the first rule has the Service %q", lines, got)
		}
	}
}

func TestLocationsKeepTheirOrder(t *testing.T) {
	for snippet, want := range map[string]string{
		"location /a.b { deny all; }":                               "/a.b",
		"location ~ .env { deny all; } location ~ /a { deny all; }": ".env",
	} {
		in := ingresstest.New("i", "Prefix h/abc a", "use-regex: true", "server-snippet: "+snippet)
		first := new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects).HTTP.Hosts[0].Rules[0]
		if !strings.Contains(first.Match.Path, want) {
			t.Errorf("%s: the first rule matches %q, want %q", snippet, first.Match.Path, want)
		}
	}
}

func TestARejectedServerSnippetIsReportedToTheIngressesThatItCloses(t *testing.T) {
	for snippet, want := range map[string]string{
		"location /healthz { allow 10.0.0.1; deny all; }": "h/healthz returns 503, because Holt cannot apply the server-snippet of the Ingress owner",
		"allow 10.0.0.1; deny all;":                       "h/b returns 503, because Holt cannot apply the server-snippet of the Ingress owner",
	} {
		owner := ingresstest.New("owner", "Prefix h/o a", "server-snippet: "+snippet)
		sameHost := ingresstest.New("same", "Prefix h/ b", "Prefix h/b b")
		otherHost := ingresstest.New("other", "Prefix g/ b")
		problems := new(Translator).Translate([]*networkingv1.Ingress{owner, sameHost, otherHost}, noObjects).Problems
		if got := problems[sameHost]; len(got) != 1 || got[0].Reason != RoutesClosed || !strings.Contains(got[0].Cause, want) {
			t.Errorf("%s: the Ingress with the same host has the problems %v", snippet, got)
		}
		if len(problems[otherHost]) != 0 || len(problems[owner]) != 1 {
			t.Errorf("%s: the other host has the problems %v, and the owner %v", snippet, problems[otherHost], problems[owner])
		}
	}
}

// A guard costs each request a second search through the host's paths.
func TestOnlyHostsWithAccessRulesOfAnotherIngressHaveGuards(t *testing.T) {
	const protected = "allowlist-source-range: 10.0.0.0/8"
	all := []*networkingv1.Ingress{
		ingresstest.New("open1", "Prefix open/ a", "use-regex: true"), ingresstest.New("open2", "Prefix open/b a"),
		ingresstest.New("alone", "Prefix alone/ a", protected),
		ingresstest.New("mixed1", "Prefix mixed/ a"), ingresstest.New("mixed2", "Prefix mixed/b a", protected),
	}
	for host, rule := range routing.Rules([]routing.Listener{new(Translator).Translate(all, noObjects).HTTP}) {
		if rule.Guards != nil && host != "mixed" {
			t.Errorf("%s has a guard", host)
		}
	}
}

func FuzzAnnotation(f *testing.F) {
	f.Add("proxy-body-size", "1k", "x")
	f.Add("use-regex", "true", "(")
	f.Fuzz(func(t *testing.T, name, value, path string) {
		in := ingresstest.New("i", "ImplementationSpecific h/ a")
		in.Annotations = map[string]string{fullName(name): value}
		in.Spec.Rules[0].HTTP.Paths[0].Path = path
		for _, h := range new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects).HTTP.Hosts {
			for _, r := range h.Rules {
				if a := r.ExternalAuth; a != nil && a.Backend != nil && a.Backend.Endpoints.Namespace != in.Namespace {
					t.Errorf("it reaches %v", a.Backend.Endpoints)
				}
			}
		}
	})
}

func TestACanarysOwnAccessRulesAreReported(t *testing.T) {
	canary := ingresstest.New("canary", "Prefix h/ b", "canary: true", "whitelist-source-range: 10.0.0.0/8")
	r := new(Translator).Translate([]*networkingv1.Ingress{ingresstest.New("main", "Prefix h/ a"), canary}, noObjects)
	if problems := r.Problems[canary]; len(problems) != 1 || problems[0].Reason != AnnotationIgnored {
		t.Errorf("the problems are %v", problems)
	}
}

func TestTwinsOfOneSecondBothProtectTheirPath(t *testing.T) {
	const (
		allow = "allowlist-source-range: 10.0.0.0/8"
		deny  = "denylist-source-range: 192.0.2.1/32"
		open  = "enable-access-log: true"
	)
	for _, settings := range [][2]string{{open, allow}, {allow, open}, {deny, allow}, {allow, deny}} {
		twins := []*networkingv1.Ingress{
			ingresstest.New("first", "Prefix h/ a", settings[0]),
			ingresstest.New("second", "Prefix h/ a", settings[1]),
		}
		route := new(Translator).Translate(twins, noObjects).HTTP.Hosts[0].Rules[0]
		var allows, denies bool
		for _, rule := range []*routing.Rule{route, route.Guards[0].Rules[0]} {
			allows = allows || len(rule.AllowSources) > 0
			denies = denies || len(rule.DenySources) > 0
		}
		if !allows || denies != slices.Contains(settings[:], deny) {
			t.Errorf("with %q, the allow list holds: %t, and the deny list: %t", settings, allows, denies)
		}
	}
}
