package ingress

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
	"github.com/holt-project/holt/internal/sites/nginxconf"
	"github.com/holt-project/holt/internal/sites/routing"
)

// agent/sites compares the snippets that Holt understands with nginx.

// closingSnippets has a part of each refusal.
var closingSnippets = map[string]string{
	"add_header A b; allow 10.0.0.0/8; deny all;": `"allow 10.0.0.0/8"`,
	"deny all;":      `"deny all"`,
	"add_header A b": "semicolon",
	"add_header A b; } location /x { return 200;":        "braces",
	"add_header A $ssl_client_s_dn;":                     "$ssl_client_s_dn",
	`add_header "A B" c;`:                                "not a valid header name",
	`add_header A "a\rb";`:                               "control character",
	"add_header A b { deny all; }":                       `"add_header A b"`,
	"more_set_headers -t text/html 'A: b';":              "-t text/html",
	"more_clear_input_headers X-*;":                      "X-*",
	"if ($ssl_client_verify != SUCCESS) { return 403; }": "$ssl_client_verify",
	"if ($host = $http_x) { return 403; }":               "$http_x",
	"if ($host$uri = x) { return 403; }":                 "$host$uri",
	"if (-f /x) { return 403; }":                         "-f /x",
	"if ($uri ~ ^/(?!a)) { return 403; }":                "RE2",
	"if ($arg_a) { proxy_pass http://a; }":               "proxy_pass",
	`if ($uri ~ "(.{1000}){1000}(.{9}){9}") {}`:          "too large",
	"rewrite ^/a /b break;":                              "rewrite-target",
	"return 100;":                                        "200 to 599",
	"set $a 1;":                                          `"set $a 1"`,
	"auth_request_set $a $upstream_status;":              "$upstream_status",
	"access_by_lua_block { ngx.exit(403) }":              "access_by_lua_block",
	"location /a { add_header A b; }":                    "location /a",
	"location /a { if ($arg_a) { return 403; } }":        "location /a",
	"location @a { return 403; }":                        "location @a",
	strings.Repeat("return 403;", maxSteps+1):            "more than 64",
}

func TestOtherSnippetsCloseTheRoutes(t *testing.T) {
	for snippet, want := range closingSnippets {
		for _, annotation := range []string{"configuration-snippet", "server-snippet", "auth-snippet"} {
			in := ingresstest.New("i", "Prefix h/ a", "auth-url: http://check/", annotation+": "+snippet)
			problems := Check(in, noObjects)
			rules := Rules(in, noObjects)
			if len(problems) != 1 || problems[0].Reason != RoutesClosed || rules[0].Backends != nil ||
				annotation != "auth-snippet" && !strings.Contains(problems[0].Message(), want) {
				t.Errorf("%s: %.80s: %v, want %s", annotation, snippet, problems, want)
			}
		}
	}
}

func TestAFixedPageShowsNoClientsMarkup(t *testing.T) {
	rule := Rules(ingresstest.New("i", "Prefix h/ a", "configuration-snippet: return 200 $arg_a;"), noObjects)[0]
	if got := rule.Snippets[0].Steps[0].Answer.ContentType; got != "text/plain" {
		t.Error(got)
	}
}

func TestTheRefusalOfAnAuthServiceNamesItsAnnotation(t *testing.T) {
	allowing := metav1.ObjectMeta{Annotations: map[string]string{AllowAuthAnnotation: "*"}}
	for _, c := range []struct {
		url     string
		service *corev1.Service
		want    string
	}{
		{"http://login.sso.svc/", nil, "kubectl annotate service -n sso login holt.dev/allow-auth-url=default"},
		{"http://login.sso.svc/", &corev1.Service{}, "kubectl annotate service -n sso login holt.dev/allow-auth-url=default"},
		{"http://login.sso.svc/", &corev1.Service{ObjectMeta: allowing, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName}}, "ExternalName"},
		{"http://login.sso.svc/", &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{AllowAuthAnnotation: "shop"}}},
			"add default to its annotation holt.dev/allow-auth-url"},
		{"http://login.sso/", &corev1.Service{ObjectMeta: allowing}, "write login.sso.svc"},
	} {
		in := ingresstest.New("i", "Prefix h/ a", "auth-url: "+c.url)
		lookup := Lookup{Service: func(_, _ string) *corev1.Service { return c.service }}
		if got := Check(in, lookup); len(got) != 1 || !strings.Contains(got[0].Message(), c.want) {
			t.Errorf("%s: %v, want %s", c.url, got, c.want)
		}
		if auth := Rules(in, lookup)[0].ExternalAuth; auth != nil && auth.Backend != nil {
			t.Errorf("%s reaches %v", c.url, auth.Backend.Endpoints)
		}
	}
}

// An open route has only known directives, and nothing that the proxy would refuse.
func FuzzSnippet(f *testing.F) {
	for snippet := range closingSnippets {
		f.Add(snippet, true)
	}
	f.Add(`location ~* (?<a>b) { more_set_headers -s 404 "A: $a"; if ($arg_b != c) { rewrite ^ /d redirect; } deny all; } expires 1d;`, true)
	f.Add(`auth_request_set $a $upstream_http_b; proxy_set_header A ${a}; proxy_cookie_path / /a; return 301 https://$host;`, false)
	known := list(`if location return rewrite deny default_type auth_request_set proxy_http_version proxy_set_header grpc_set_header
		more_set_input_headers more_clear_input_headers more_set_headers more_clear_headers proxy_hide_header grpc_hide_header add_header
		expires proxy_redirect proxy_cookie_path proxy_cookie_domain`)
	f.Fuzz(func(t *testing.T, text string, server bool) {
		in := ingresstest.New("i", "Prefix h/ a", map[bool]string{true: "server", false: "configuration"}[server]+"-snippet: "+text)
		rules := new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects).HTTP.Hosts[0].Rules
		if !slices.ContainsFunc(rules, func(r *routing.Rule) bool { return r.Backends != nil }) {
			return
		}
		directives, err := nginxconf.Parse(strings.TrimSpace(text))
		if err != nil {
			t.Fatal("the route is open:", err)
		}
		nginxconf.Walk(directives, func(d nginxconf.Directive) {
			if !slices.Contains(known, d.Name) {
				t.Error("the route is open with", d.Name)
			}
		})
		for _, rule := range rules {
			if rule.Match.PathType == routing.PathRegex {
				regexp.MustCompile("(?s)" + rule.Match.Path)
			}
			for _, s := range rule.Snippets {
				checkSnippet(t, s)
			}
		}
	})
}

func checkSnippet(t *testing.T, s *routing.Snippet) {
	for _, e := range slices.Concat(s.InputHeaders, s.RequestHeaders, s.ResponseHeaders) {
		if !httpguts.ValidHeaderFieldName(e.Name) || !httpguts.ValidHeaderFieldValue(string(e.Value)) {
			t.Errorf("the header %q", e.Name)
		}
	}
	for _, step := range s.Steps {
		if step.If != nil {
			regexp.MustCompile("(?s)" + step.If.Pattern)
		}
		if step.Then != nil {
			checkSnippet(t, step.Then)
		} else if a := step.Answer; a.Status < 200 || !httpguts.ValidHeaderFieldValue(string(a.Location)+a.ContentType) {
			t.Errorf("the answer %+v", a)
		}
	}
}
