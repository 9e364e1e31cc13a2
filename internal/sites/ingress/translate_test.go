package ingress

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

func TestEarlierTranslationsLeaveNoTrace(t *testing.T) {
	lines := []string{"Prefix a.x/ a", "Prefix a.x/b b", "Prefix b.x/ c", "Prefix *.x/ d", "Prefix / e", "default f", "tls s a.x", "tls t",
		"canary: true", "auth-tls-secret: ca", "ssl-passthrough: true", "server-alias: b.x", ShareAnnotation + ": *",
		"auth-url: http://a.sso.svc/", "server-snippet: location /b { deny all; }", "server-snippet: return 403;",
		"server-snippet: deny all;", "use-regex: true", "denylist-source-range: 10.0.0.0/8"}
	random := rand.New(rand.NewPCG(1, 2))
	current := map[string]*networkingv1.Ingress{}
	line := func() string { return lines[random.IntN(len(lines))] }
	var lasting Translator
	for step := range 1000 {
		name := fmt.Sprintf("n%d/i%d", random.IntN(2), random.IntN(3))
		delete(current, name)
		if random.IntN(4) > 0 {
			current[name] = ingresstest.New(name, line(), line(), line())
			current[name].CreationTimestamp = metav1.Unix(random.Int64N(3), 0)
		}
		cas := Lookup{func(string, string) string { return fmt.Sprint(step / 5) }, func(string, string) *corev1.Service {
			return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{AllowAuthAnnotation: fmt.Sprint("n", step/3%2)}}}
		}}
		others := []Claim{{Host: "b.x", Kind: "Gateway", Namespace: "n0"}}[:step/7%2]
		got := lasting.Translate(slices.Collect(maps.Values(current)), cas, others...)
		if want := new(Translator).Translate(slices.Collect(maps.Values(current)), cas, others...); !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: got %+v, want %+v", step, got, want)
		}
	}
}

func TestUnchangedHostsAreNotMergedAgain(t *testing.T) {
	all := []*networkingv1.Ingress{ingresstest.New("a", "Prefix a/ a"), ingresstest.New("b", "Prefix a/ b", "canary: true")}
	var translator Translator
	before := translator.Translate(all, noObjects)
	after := translator.Translate(append(all, ingresstest.New("c", "Prefix c/ c")), noObjects)
	if !slices.Equal(before.HTTP.Hosts[0].Rules, after.HTTP.Hosts[0].Rules) {
		t.Error("the host has new rules, which the proxy must compile")
	}
}
