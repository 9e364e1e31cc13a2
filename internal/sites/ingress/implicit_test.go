package ingress

import (
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

func TestWhichHostsWithoutPathsAreRedirected(t *testing.T) {
	for lines, want := range map[string]string{
		"host a":                    "a",
		"host a; server-alias: b":   "a b",
		"host a; Prefix b/only app": "a",
		"host a; canary: true":      "",
		"host a; auth-type: digest": "",
	} {
		in := ingresstest.New("i", strings.Split("permanent-redirect: https://new.test/; "+lines, "; ")...)
		var redirected []string
		for _, h := range new(Translator).Translate([]*networkingv1.Ingress{in}, noObjects).HTTP.Hosts {
			if len(h.Rules) > 0 && h.Rules[0].Match.Path == "" && h.Rules[0].Filters.Redirect != nil {
				redirected = append(redirected, h.Name)
			}
		}
		if got := strings.Join(redirected, " "); got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

func TestACanaryWeightAboveTheTotal(t *testing.T) {
	s := newSite(ingresstest.New("i", "canary: true", "canary-weight: 200"), noObjects)
	if s.canary.weight != s.canary.total {
		t.Errorf("the canary gets %d of %d requests", s.canary.weight, s.canary.total)
	}
}
