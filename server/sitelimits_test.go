package server_test

import (
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/sites/ingress/ingresstest"
)

func TestLimitsOfSitesHoldForOneNamespace(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	ctx := t.Context()
	run(t, c)
	admin := api(t, c)
	refused := func(err error, limit string) {
		t.Helper()
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "limits.holt.dev/"+limit) {
			t.Errorf("%v, want a refusal by %s", err, limit)
		}
	}
	// wide has 101 hosts with 150 paths each.
	wide := func(name string) []string {
		lines := []string{"server-alias:"}
		for i := range 150 {
			lines = append(lines, fmt.Sprintf("Prefix %s.example/%d a", name, i))
			if i < 100 {
				lines[0] += fmt.Sprintf(" %d.%s.ex", i, name)
			}
		}
		return lines
	}
	allSucceed(t, admin.Create(ctx, siteIngresses, ingresstest.New("a", wide("a")...)))
	refused(admin.Create(ctx, siteIngresses, ingresstest.New("b", wide("b")...)), "site-routes")
	allSucceed(t, admin.Create(ctx, siteIngresses, ingresstest.New("kube-public/b", wide("b")...)),
		admin.Delete(ctx, siteIngresses, "default", "a", metav1.DeleteOptions{}), admin.Create(ctx, siteIngresses, ingresstest.New("c", wide("c")...)))

	// Parsing this path takes minutes.
	slow := "ImplementationSpecific h/" + strings.Repeat(`[B-\x{1e942}]`, 100_000) + " a"
	refused(admin.Create(ctx, siteIngresses, ingresstest.New("slow", slow, "use-regex: true")), "site-patterns")

	var listeners []any
	for port := 9000; port < 9060; port++ {
		listeners = append(listeners, map[string]any{"name": fmt.Sprint("l", port), "port": port, "protocol": "HTTP"})
	}
	allSucceed(t, admin.Create(ctx, gateways, gateway("a", listeners)))
	refused(admin.Create(ctx, gateways, gateway("b", listeners)), "gateway-ports")
}

// The definition's rules compare all pairs of listeners, and read the most fields if only the hosts differ.
func TestLargestGatewayIsValid(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	var listeners []any
	for i := range 64 {
		listeners = append(listeners, map[string]any{"name": fmt.Sprint("l", i), "port": 80, "protocol": "HTTP", "hostname": fmt.Sprint(i, ".example")})
	}
	allSucceed(t, api(t, c).Create(t.Context(), gateways, gateway("a", listeners)))
}

var gateways = schema.GroupVersionResource{Group: "gateway.networking.k8s.io", Version: "v1", Resource: "gateways"}

func gateway(name string, listeners []any) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{"apiVersion": gateways.GroupVersion().String(),
		"kind": "Gateway", "metadata": map[string]any{"namespace": "default", "name": name},
		"spec": map[string]any{"gatewayClassName": "other", "listeners": listeners}}}
}
