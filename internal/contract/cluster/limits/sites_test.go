package limits

import (
	"fmt"
	"regexp/syntax"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

type customObject map[string]any

func (o customObject) Content() map[string]any { return o }

func custom(t *testing.T, spec string) customObject {
	content := map[string]any{}
	if err := yaml.Unmarshal([]byte("spec: {"+spec+"}"), &content); err != nil {
		t.Fatal(err)
	}
	return content
}

func TestAmountsOfSites(t *testing.T) {
	const pattern = "{type: RegularExpression, value: 'a{100}'}"
	for _, c := range []struct {
		resource string
		obj      any
		want     string
	}{
		{ingresses, ingresstest.New("i"), "site-routes=1"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix h/b a", "tls s h g"), "site-routes=3 site-certificates=1"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix h/b a", "Prefix g/ a", "server-alias: x, y z"), "site-routes=9"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix h/b a", "holt.dev/request-headers: "+strings.Repeat("a: b\n", 100)),
			"site-routes=8"},
		{ingresses, ingresstest.New("i", "Prefix h/a{100} a", "rewrite-target: /"), "site-routes=1 site-patterns=214"},
		{ingresses, ingresstest.New("i", "Prefix h/a{100} a", "Prefix h/a.b a"), "site-routes=2 site-patterns=214"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix h/b a", "canary-by-header-pattern: a{100}"), "site-routes=2 site-patterns=424"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix g/ a", "server-snippet: location ~ a{100} {}"), "site-routes=2"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix g/ a", `server-snippet: location ~ "a{100}" {}`), "site-routes=4 site-patterns=424"},
		{ingresses, ingresstest.New("i", "Prefix h/ a", "Prefix h/b a", `configuration-snippet: if ($a ~ "a{100}") {}`), "site-routes=2 site-patterns=212"},
		{"secrets", &corev1.Secret{Data: map[string][]byte{"ann": []byte("{SHA}abcd"), "password": []byte("abcd")}}, "site-key-bytes=12"},
		{httpRoutes, custom(t, "parentRefs: [{name: g}], rules: [{backendRefs: [{name: a, port: 80}]}]"), "site-routes=4"},
		{httpRoutes, custom(t, "parentRefs: [{sectionName: a}, {sectionName: b}], hostnames: [a, b, c], rules: [{matches: [{}, {path: "+
			pattern+", method: GET, headers: ["+pattern+"]}]}]"), "site-routes=12 site-patterns=848"},
		{grpcRoutes, custom(t, "rules: [{matches: [{method: {type: RegularExpression, service: 'a{100}'}}]}]"), "site-routes=1 site-patterns=212"},
		{httpRoutes, custom(t, "parentRefs: 1, rules: [1, {matches: {}}, {matches: [[], {path: {type: [], value: 1}}]}]"), "site-routes=4"},
		{gateways, custom(t, "listeners: [{port: 80}, {port: 81}, {port: 81, tls: {certificateRefs: [{}, {}]}}], tls: {frontend: {perPort: [{}]}}"),
			"site-certificates=2 gateway-listeners=3 gateway-ports=1 gateway-ca-lists=2"},
		{tlsPolicies, custom(t, "validation: {}"), "gateway-ca-lists=1"},
		{"secrets", &corev1.Secret{Data: map[string][]byte{"tls.key": {1}, "auth": {1, 2}, "password": {1}}}, "site-key-bytes=3"},
		{"configmaps", &corev1.ConfigMap{Data: map[string]string{"ca.crt": "ab", "app.yaml": "a"}}, "site-key-bytes=2"},
	} {
		var got []string
		for _, l := range Counting(c.resource) {
			if n := l.Count(c.obj); n > 0 {
				got = append(got, fmt.Sprint(l.Name, "=", n))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%v, want %s for %v", got, c.want, c.obj)
		}
	}
}

func TestCommonPatternsAreSmall(t *testing.T) {
	for _, pattern := range []string{"/api(/|$)(.*)", "/u/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}", "/bücher/(.+)"} {
		if size := PatternSize(pattern); size > 200 {
			t.Errorf("%s: %d", pattern, size)
		}
	}
}

func FuzzPatternSizeBoundsTheProgram(f *testing.F) {
	for _, pattern := range []string{"a{1000}", "a{0,1000}", "(abc|de){0,1000}", "((ab){0,30}c){0,30}", `(abcdefgh)\Q\E{1000}`, "(abcdefgh)(?i){1000}",
		"(a*){999,}", "||||", "(()){500}", `\pL{900}`, "(a{0,2}){0,500}", "[)]{9}", `\Qab\E{1000}`} {
		f.Add(pattern)
	}
	f.Fuzz(func(t *testing.T, pattern string) {
		size := PatternSize(pattern)
		if parsed, err := syntax.Parse(pattern, syntax.Perl); err == nil {
			const empty = 3 // the instructions of the empty expression
			if prog, _ := syntax.Compile(parsed.Simplify()); len(prog.Inst) > size+empty {
				t.Errorf("%q has %d instructions, but the size %d", pattern, len(prog.Inst), size)
			}
		}
	})
}
