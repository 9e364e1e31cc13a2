package sites

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/testkit"
)

// ingressCase has Ingresses as "NAME; LINE; LINE & NAME; LINE", followed by checks.
type ingressCase []string

func runCases(t *testing.T, cases []ingressCase, secrets ...metav1.Object) {
	f := newFixture(t)
	f.addBackend("secure", "10.42.1.1:8080", httptest.NewTLSServer)
	f.setEndpoints("default/secure", discoveryv1.Endpoint{Addresses: []string{"10.42.1.1"}})
	f.addBackend("outside", "198.51.100.1:80", httptest.NewServer)
	for _, c := range cases {
		var objects []metav1.Object
		for text := range strings.SplitSeq(c[0], " & ") {
			lines := strings.Split(text, "; ")
			objects = append(objects, ingresstest.New(lines[0], lines[1:]...))
		}
		f.apply(append(objects, secrets...)...)
		for _, check := range c[1:] {
			if m := f.mismatch(check); m != "" {
				t.Errorf("%s\n%s", c[0], m)
			}
		}
	}
}

// The cases follow the page "Ingress" of Kubernetes' documentation: its tables of paths and wildcards, and its types of Ingress.
func TestDocumentedIngresses(t *testing.T) {
	runCases(t, []ingressCase{
		{"i; Prefix / a", "h/ -> 200 a /", "h/any/path?q=1 -> 200 a /any/path?q=1"},
		{"i; Exact /foo a", "h/foo -> 200 a", "h/bar -> 404", "h/foo/ -> 404", "h/FOO -> 404"},
		{"i; Exact /foo/ a", "h/foo -> 404", "h/foo/ -> 200 a"},
		{"i; Prefix /foo a", "h/foo -> 200 a", "h/foo/ -> 200 a"},
		{"i; Prefix /foo/ a", "h/foo -> 200 a", "h/foo/ -> 200 a"},
		{"i; Prefix /aaa/bb a", "h/aaa/bbb -> 404"},
		{"i; Prefix /aaa/bbb a", "h/aaa/bbb -> 200 a", "h/aaa/bbb/ -> 200 a", "h/aaa/bbb/ccc -> 200 a", "h/aaa/bbbxyz -> 404"},
		{"i; Prefix /aaa/bbb/ a", "h/aaa/bbb -> 200 a"},
		{"i; Prefix / a; Prefix /aaa b; Prefix /aaa/bbb c", "h/aaa/ccc -> 200 b", "h/aaa/bbb -> 200 c", "h/ccc -> 200 a"},
		{"i; Prefix /aaa a; default b", "h/ccc -> 200 b"},
		{"i; Prefix /foo/ a; Exact /foo b", "h/foo -> 200 b", "h/foo/ -> 200 a"},
		{"i; ImplementationSpecific /foo a", "h/foobar -> 200 a"},
		{"i; Prefix *.foo.com/ a; Prefix x.foo.com/x b", "bar.foo.com/ -> 200 a", "baz.bar.foo.com/ -> 404", "foo.com/ -> 404",
			"X.foo.com:80/x -> 200 b", "x.foo.com/y -> 404"},
		{"single; default a", "h/x -> 200 a", "https://h/x -> 200 a"},
		{"fanout; Prefix foo.bar.com/foo a; Prefix foo.bar.com/bar b", "foo.bar.com/foo -> 200 a; Got-Host: foo.bar.com", "foo.bar.com/bar -> 200 b"},
		{"virtual; Prefix first.bar.com/ a; Prefix second.bar.com/ b; Prefix / c", "first.bar.com/ -> 200 a", "second.bar.com/ -> 200 b", "h/ -> 200 c"},
		{"tls; tls one one.com; tls wild *.foo.com; Prefix one.com/ a; Prefix x.foo.com/ b; Prefix plain.com/ c",
			"https://one.com/ -> 200 a; certificate one.com", "https://x.foo.com/ -> 200 b; certificate *.foo.com",
			"one.com/p?q -> 308; Location: https://one.com/p?q", "plain.com/ -> 200 c"},
		{"i; tls one one.com; default a", "https://one.com/ -> 200 a; certificate one.com"},
		{"i; tls one one.com; Prefix / a", "https://one.com/ -> 200 a; certificate one.com"},
		{"i; tls wild *.foo.com; default a", "https://x.foo.com/ -> 200 a; certificate *.foo.com"},
		{"i; tls missing h; Prefix h/ a; Prefix h/gone gone", "https://h/ -> 200 a", "https://h/gone -> 503"},
	}, ingresstest.Certificate(t, "one", "one.com"), ingresstest.Certificate(t, "wild", "*.foo.com"))
}

func TestSeveralIngresses(t *testing.T) {
	runCases(t, []ingressCase{
		{"z; Prefix h/ a & a; Prefix h/ b; Prefix h/c c", "h/ -> 200 a", "h/c -> 200 c"},
		{"other/i; Prefix h/ a; Prefix h/b b", "h/ -> 200 other/a", "h/b -> 503"},
		{"other/i; Prefix h/x a & i; Prefix h/x/y b; Prefix / b; default b; Prefix g/ c; tls one h",
			"h/x/y -> 200 other/a", "h/z -> 404", "g/ -> 200 c", "https://h/x -> 200 other/a; !certificate h"},
		{"other/i; Prefix *.foo.com/ a & i; Prefix x.foo.com/ b", "x.foo.com/ -> 200 other/a"},
		{"other/i; Prefix x.foo.com/ a & i; Prefix *.foo.com/ b", "x.foo.com/ -> 200 other/a", "y.foo.com/ -> 200 b"},
		{"other/i; Prefix h/ a & i; Prefix g/x b; server-alias: h", "h/x -> 200 other/a"},
		{"other/i; Prefix h/ a; holt.dev/share-hosts: default & i; Prefix h/b b", "h/b -> 200 b"},
		{"other/i; Prefix / a & i; Prefix / b; canary: true; canary-weight: 100", "h/ -> 200 other/a"},
		{"i; Prefix h/x a; default b & all; default c", "h/y -> 200 b", "g/y -> 200 c"},
		{"i; tls one h; Prefix h/ a & j; Prefix h/b b; Exact h/.well-known/acme-challenge/t c", "h/b -> 308", "h/.well-known/acme-challenge/t -> 200 c"},
		{"i; Prefix h/ a; auth-tls-secret: one & solver; Exact h/.well-known/acme-challenge/t c", "h/ -> 308", "h/.well-known/acme-challenge/t -> 200 c"},
	}, ingresstest.Certificate(t, "one", "h"))
}

func TestAnnotations(t *testing.T) {
	const (
		site   = "i; Prefix h/ a; "
		canary = "i; Prefix h/ a & j; Prefix h/ b; canary: true; "
	)
	users := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "users"},
		Data: map[string][]byte{"auth": []byte("user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"), "ann": []byte("{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=")}}
	runCases(t, []ingressCase{
		{"i; ImplementationSpecific h/app(/|$)(.*) a; rewrite-target: /$2", "h/app/new?q -> 200 a /new?q", "h/APP -> 200 a /", "h/apple -> 404"},
		{site + "rewrite-target: /", "h/x -> 200 a /x"},
		{"i; Exact h/x a; rewrite-target: /y", "h/x -> 200 a /y"},
		{site + "ImplementationSpecific h/admin(?=x) b; use-regex: true", "h/admin -> 503", "h/x -> 200 a"},
		{site + "ImplementationSpecific h/admin/?(?!x) b; use-regex: true", "h/ADMIN -> 503", "h/x -> 200 a"},
		{site + "ImplementationSpecific h/admin(/(?!x))? b; use-regex: true", "h/admin -> 503", "h/x -> 200 a"},
		{site + "app-root: /app", "h/ -> 302; Location: /app", "h/app -> 200 a"},
		{site + "tls one h; ssl-redirect: false", "h/ -> 200 a"},
		{site + "force-ssl-redirect: true", "h/ -> 308", "https://h/ -> 200 a"},
		{site + "permanent-redirect: https://g$request_uri", "h/x -> 301; Location: https://g/x"},
		{site + "from-to-www-redirect: true; server-alias: g", "www.h/x -> 308; Location: http://h/x", "g/ -> 200 a"},
		{site + "proxy-body-size: 4", "h/ body:1234 -> 200 a", "h/ body:12345 -> 413"},
		{site + "upstream-vhost: g; x-forwarded-prefix: /p; holt.dev/response-headers: A: b\r\nGot-C:",
			"h/ C:d -> Got-Host: g; Got-X-Forwarded-Prefix: /p; A: b; !Got-C:"},
		{site + "affinity: cookie", "h/ -> Set-Cookie:"},
		{site + "enable-cors: true", "h/ Origin:https://g -> Access-Control-Allow-Origin:; !Access-Control-Allow-Credentials:"},
		{site + "enable-cors: true; cors-allow-origin: https://g", "h/ Origin:https://g -> Access-Control-Allow-Credentials: true",
			"h/ Origin:https://f -> !Access-Control-Allow-Origin:"},
		{"i; Prefix h/ gone; default-backend: b", "h/x -> 503 b"},
		{site + "default-backend: b; custom-http-errors: 401", "h/check -> 401 b"},
		{"i; Prefix h/ secure; backend-protocol: HTTPS", "h/ -> 200 secure"},
		{"i; Prefix h/ secure; ssl-passthrough: true", "https://h/ -> 200 secure; !Got-X-Forwarded-For:", "h/ -> 308"},
		{canary + "canary-by-header: Try; canary-by-cookie: try", "h/ -> 200 a", "h/ Try:always -> 200 b",
			"h/ Cookie:try=always -> 200 b", "h/ Try:never Cookie:try=always -> 200 a"},
		{canary + "canary-weight: 100", "h/ -> 200 b"},
		{site + "class holt & j; Prefix h/ gone; canary: true; canary-weight: 100; canary-by-header: Try", "h/ -> 200 a", "h/ Try:always -> 200 a"},
		{site + "upstream-vhost: $service_name.${namespace}.svc:$service_port", "h/ -> Got-Host: a.default.svc:80"},

		{site + "whitelist-source-range: 10.0.0.0/8, 127.0.0.1", "h/ -> 200 a"},
		{site + "whitelist-source-range: 10.0.0.0/8; default b", "h/ X-Forwarded-For:10.0.0.1 -> 403", "g/ -> 403"},
		{site + "denylist-source-range: 127.0.0.0/8", "h/ -> 403"},
		{site + "auth-type: basic; auth-secret: users", "h/ -> 401", "h/ Authorization:Basic+dXNlcjpwYXNzd29yZA== -> 200 a"},
		{site + "auth-type: basic; auth-secret: missing", "h/ -> 503"},
		{site + "auth-type: basic; auth-secret: users; auth-secret-type: auth-map", "h/ Authorization:Basic+YW5uOnBhc3N3b3Jk -> 200 a",
			"h/ Authorization:Basic+dXNlcjpwYXNzd29yZA== -> 401"},
		{site + "auth-url: http://b.default/check; enable-global-auth: true; auth-signin: /in?a=1; auth-signin-redirect-param: to",
			"h/ -> 302; Location: /in?a=1&to=http%3A%2F%2Fh%2F", "h/ Cookie:session=1 -> 200 a"},
		{site + "auth-url: http://b.default.svc.cluster.local/check", "h/ -> 401", "h/ Cookie:session=1 -> 200 a"},
		{site + "auth-url: http://198.51.100.1.test/check; auth-signin: https://g/in", "h/ -> 302", "h/ Cookie:session=1 -> 200 a"},
		{site + "auth-url: http://10.42.0.4.test:8080/", "h/ -> 500"},
		{"open; Prefix h/ b & i; Prefix h/admin a; configuration-snippet: deny all", "h/admin -> 503", "h/ -> 200 b"},
		{"i; Prefix h/ secure; ssl-passthrough: true; whitelist-source-range: 10.0.0.0/8", "https://h/ -> 503"},
	}, users)
}

func TestAccessRulesHoldWhicheverIngressServes(t *testing.T) {
	const (
		password = "; auth-type: basic; auth-secret: users"
		login    = " Authorization:Basic+dXNlcjpwYXNzd29yZA=="
		office   = "; allowlist-source-range: 10.0.0.0/8"
		site     = "site; Prefix h/ a"
		aliased  = site + "; server-alias: g & i; Prefix h/admin b"
		regex    = "site; ImplementationSpecific h/(.*) a; use-regex: true"
	)
	users := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "users"},
		Data: map[string][]byte{"auth": []byte("user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n")}}
	runCases(t, []ingressCase{
		{aliased + password, "g/admin -> 401", "g/admin" + login + " -> 200 a; !Got-Authorization:", "g/ -> 200 a", "h/admin" + login + " -> 200 b"},
		{aliased + "; auth-url: http://c/check", "g/admin -> 401", "g/admin Cookie:session=1 -> 200 a"},
		{aliased + password + "; tls one h", "g/admin -> 308", "https://g/admin -> 401", "g/ -> 200 a"},
		{"tls; tls one g & " + aliased + password, "g/admin -> 308", "https://g/admin -> 401"},
		{aliased + password + "; limit-rpm: 1; limit-burst-multiplier: 1", "g/admin -> 401", "g/admin -> 401", "g/admin -> 503"},
		{aliased + "; enable-modsecurity: true", "g/admin -> 503", "g/ -> 200 a"},
		{aliased + "; configuration-snippet: if ($arg_x) { return 403;}", "g/admin?x=1 -> 403", "g/admin -> 200 a"},
		{aliased + "; server-snippet: if ($arg_x) { return 403;} location /x { deny all;}", "g/?x=1 -> 403", "g/x -> 403", "g/ -> 200 a"},
		{aliased + "; auth-tls-secret: one", "https://g/ -> error", "g/ -> 308"},
		{site + "; default a & i; Prefix h/admin b" + office, "g/admin -> 403", "g/ -> 200 a"},
		{site + "; default a & i; Prefix h/admin b; auth-tls-secret: one", "g/ -> 503"},

		{regex + " & i; Prefix h/api/ b" + password, "h/api/x -> 401", "h/api/x" + login + " -> 200 a", "h/x -> 200 a"},
		{regex + password + " & i; Prefix h/api/ b" + office, "h/api/x" + login + " -> 403"},
		{regex + password + " & i; Exact h/x b", "h/x -> 401", "h/x" + login + " -> 200 b"},
		{regex + " & i; Prefix h/api/ b" + office + " & j; ImplementationSpecific h/(.*) c; canary: true; canary-weight: 100", "h/api/x -> 403", "h/x -> 200 c"},
		{regex + " & i; ImplementationSpecific h/admin(?=/) b" + office, "h/Admin/x -> 503", "h/x -> 200 a"},
		{regex + " & i; ImplementationSpecific h/admin(?=/)|/x b" + office, "h/x -> 503"},

		{site + " & i; Prefix h/b b; server-snippet: location /x { allow 10.0.0.1;deny all;}", "h/x -> 503", "h/y -> 200 a", "h/b -> 503"},
		{site + " & i; Prefix h/b b; server-snippet: if ($arg_x) { return 403;} location /x { root /;} location /y { deny all;}",
			"h/?x=1 -> 403", "h/y -> 403"},
		{site + "; Prefix g/ a; Exact h/.well-known/acme-challenge/t c & i; Prefix h/b b; server-snippet: deny all;",
			"h/ -> 503", "g/ -> 200 a", "h/.well-known/acme-challenge/t -> 200 c"},
		{site + " & i; Prefix h/ b; canary: true; server-snippet: deny all;", "h/ -> 200 a"},
		{site + " & i; Prefix h/b b; auth-tls-secret: other/ca", "https://h/ -> 503"},
		{site + " & i; Prefix h/b b; auth-tls-secret: one; auth-tls-verify-client: optional", "https://h/ -> 200 a"},
		{site + " & i; Prefix h/b b; auth-tls-secret: one; auth-tls-verify-client: optional; auth-tls-match-cn: x", "https://h/ -> 503"},
		{"site; Prefix *.foo.com/ a & i; Prefix *.foo.com/b b; auth-tls-secret: one", "https://x.foo.com/ -> 503"},
		{"site; Prefix h/ secure; ssl-passthrough: true & i; Prefix h/admin b" + office, "https://h/admin -> 403", "https://h/ -> 503"},
	}, users, ingresstest.Certificate(t, "one", "h"))
}

func TestAccessRulesStayInTheirNamespace(t *testing.T) {
	const (
		owner  = "other/i; ImplementationSpecific h/(.*) a; use-regex: true"
		shared = owner + "; holt.dev/share-hosts: *"
		office = "; allowlist-source-range: 10.0.0.0/8"
	)
	runCases(t, []ingressCase{
		{shared + " & i; Prefix h/api/ b" + office, "h/api/x -> 200 other/a"},
		{shared + " & i; Prefix h/long/b b; server-snippet: deny all;", "h/ -> 200 other/a", "h/long/b -> 503"},
		{shared + " & i; Prefix h/long/b b; server-snippet: location ~ . { root /;}", "h/ -> 200 other/a"},
		{shared + " & i; Prefix h/long/b b; server-snippet: location ~ . { deny all;} location /x { root /;}", "h/ -> 200 other/a"},
		{shared + " & i; Prefix h/long/b b; auth-tls-secret: other/ca", "h/ -> 200 other/a"},
		{shared + " & i; Prefix h/shop/b a & j; Prefix h/shop/b/admin b" + office, "h/shop/b/ADMIN -> 403"},
		{owner + " & i; Prefix h/ b; server-snippet: deny all;", "h/ -> 200 other/a"},
		{"other/i; Prefix / a & i; Prefix /b b; server-snippet: deny all;", "h/ -> 200 other/a"},
		{"other/i; Prefix h/ a & i; Prefix h/ a; server-alias: g & j; Prefix h/admin b" + office, "g/admin -> 403", "h/admin -> 200 other/a"},
	})
}

func TestAuthServiceOfAnotherNamespace(t *testing.T) {
	f := newFixture(t)
	site := ingresstest.New("i", "Prefix h/ a", "auth-url: http://a.other.svc.cluster.local/check")
	f.apply(site)
	f.expect("h/ Cookie:session=1 -> 503")
	for _, c := range [][2]string{{"default", "200 a"}, {"", "503"}, {"*", "200 a"}, {"shop", "503"}, {"shop, default", "200 a"}} {
		f.send(false, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "other", Name: "a",
			Annotations: map[string]string{ingress.AllowAuthAnnotation: c[0]}}})
		f.expect("h/ Cookie:session=1 -> "+c[1], "h/ -> !200")
	}
	f.expect("h/ -> 401")
}

func TestServerSnippetsStayInTheirNamespace(t *testing.T) {
	const (
		shared = "other/i; Prefix h/ a; holt.dev/share-hosts: *"
		denies = "; server-snippet: if ($arg_x) { return 403;}"
	)
	runCases(t, []ingressCase{
		{shared + " & i; Prefix h/b b" + denies + " & j; Prefix h/c c", "h/?x=1 -> 200 other/a", "h/b?x=1 -> 403", "h/c?x=1 -> 403", "h/c -> 200 c"},
		{"other/i; Prefix h/ a & i; Prefix h/b b; server-snippet: location / { deny all;}", "h/ -> 200 other/a"},
		{shared + "; Exact h/login a & i; Prefix h/b b; server-snippet: location = /login { return 302 https://g;}", "h/login -> 200 other/a"},
		{"i; default a; server-snippet: location /admin { deny all;}", "h/admin -> 403", "h/ -> 200 a"},
		{"i; Prefix h/ a; server-snippet: if ($arg_y) { return 410;} & j; Prefix h/b b" + denies, "h/b?x=1 -> 403", "h/b?y=1 -> 410"},
		{"i; Prefix h/ secure; ssl-passthrough: true" + denies, "https://h/ -> 503"},
	})
}

func TestChallengesNeedNoLogin(t *testing.T) {
	const token = "h/.well-known/acme-challenge/t"
	const (
		site   = "i; Prefix h/ a; ImplementationSpecific " + token + " b; "
		solved = token + " -> 200 b /.well-known/acme-challenge/t"
	)
	runCases(t, []ingressCase{
		{site + "auth-type: basic; auth-secret: missing", solved, "h/ -> 503", token + "/../../../x -> 503"},
		{site + "auth-url: http://c/check; rewrite-target: /x; use-regex: true", solved, "h/ -> 401"},
		{site + "force-ssl-redirect: true", solved, "h/ -> 308"},
		{site + "whitelist-source-range: 10.0.0.0/8", token + " -> 403"},
		{"i; Prefix h/ a; auth-url: http://c/check", token + " -> 401"},
		{"i; ImplementationSpecific " + token + "|/x a; use-regex: true; auth-url: http://c/check", "h/x -> 401"},
	})
}

func TestCertificatesOfUnlistedHosts(t *testing.T) {
	const none = "certificate Holt has no"
	runCases(t, []ingressCase{
		{"i; tls wild foo.com; Prefix x.foo.com/ a; Prefix h/ b", "https://x.foo.com/ -> 200 a; certificate foo.com", "x.foo.com/ -> 308",
			"https://h/ -> 200 b; " + none, "h/ -> 200 b", "https://y.foo.com/ -> 404; " + none},
		{"i; tls wild foo.com; Prefix x.foo.com/ a; ssl-redirect: false", "x.foo.com/ -> 200 a"},
		{"i; tls wild x.foo.com; Prefix x.foo.com/ a; server-alias: y.foo.com", "https://y.foo.com/ -> 200 a; certificate foo.com"},
		{"i; tls wild; Prefix x.foo.com/ a; Prefix / b", "x.foo.com/ -> 308", "h/ -> 200 b"},
		{"other/i; Prefix x.foo.com/ a & i; tls wild foo.com; Prefix x.foo.com/b b; Prefix *.foo.com/ b; Prefix / c",
			"https://x.foo.com/ -> 200 other/a; " + none, "x.foo.com/ -> 200 other/a", "https://y.foo.com/ -> 200 b; certificate foo.com"},
		{"i; tls wild foo.com; Prefix foo.com/ a & other/i; tls wild h; Prefix x.foo.com/ a", "https://x.foo.com/ -> 200 other/a; " + none},
	}, ingresstest.Certificate(t, "wild", "foo.com", "*.foo.com"))
}

func TestClientCertificates(t *testing.T) {
	f := newFixture(t)
	ca := ingresstest.Certificate(t, "ca", "client")
	f.apply(ingresstest.New("i", "Prefix h/ a", "default b", "auth-tls-secret: default/ca", "ssl-redirect: false"), ca)
	f.expect("https://h/ -> error", "h/ -> 308", "https://g/ Host:h -> 421", "https://g/ -> 404")
	pair, err := tls.X509KeyPair(ca.Data["tls.crt"], ca.Data["tls.key"])
	if m := f.mismatch("https://h/ -> 200 a", pair); m != "" {
		t.Error(m, err)
	}
}

func TestTheDepthOfClientCertificates(t *testing.T) {
	var client tls.Certificate // its chain has two intermediate CAs
	var issuer *x509.Certificate
	var issuerKey ed25519.PrivateKey
	for _, name := range []string{"root", "first", "second", "client"} {
		public, key, err := ed25519.GenerateKey(nil)
		testkit.Must(t, err)
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, IsCA: name != "client"}
		if issuer == nil {
			issuer = cert
			issuerKey = key
		}
		der, err := x509.CreateCertificate(rand.Reader, cert, issuer, public, issuerKey)
		testkit.Must(t, err)
		client = tls.Certificate{Certificate: append([][]byte{der}, client.Certificate...), PrivateKey: key}
		issuer = cert
		issuerKey = key
	}
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: client.Certificate[3]})
	ca := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "ca"}, Data: map[string][]byte{"ca.crt": root}}
	f := newFixture(t)
	for depth, want := range map[string]string{"": "error", "1": "error", "2": "200 a"} {
		f.apply(ingresstest.New("i", "Prefix h/ a", "auth-tls-secret: ca", "auth-tls-verify-depth: "+depth), ca)
		if m := f.mismatch("https://h/ -> "+want, client); m != "" {
			t.Errorf("depth %q: %s", depth, m)
		}
	}
}
