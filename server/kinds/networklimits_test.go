package kinds_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/kinds"
)

func TestSizeOfNetworkPolicies(t *testing.T) {
	for size, valid := range map[[2]int]bool{{1000, 5000}: true, {1001, 1}: false, {1, 5001}: false} {
		p := &networkingv1.NetworkPolicy{Spec: networkingv1.NetworkPolicySpec{
			Ingress: make([]networkingv1.NetworkPolicyIngressRule, size[0]-1),
			Egress:  []networkingv1.NetworkPolicyEgressRule{{Ports: make([]networkingv1.NetworkPolicyPort, size[1])}},
		}}
		kind := kinds.Builtin().Of(p)
		created := kind.ValidateCreate(p)
		grown := kind.ValidateUpdate(p, kind.New())
		kept := kind.ValidateUpdate(p, p)
		if (len(created) == 0) != valid || (len(grown) == 0) != valid || len(kept) > 0 {
			t.Errorf("rules and ports %v: created %v, grown %v, kept %v", size, created, grown, kept)
		}
	}
}

func TestDNSSettingsInUTF16(t *testing.T) {
	m := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "holt-dns"},
		BinaryData: map[string][]byte{"hosts": []byte("\xff\xfe1\x00")}}
	if errs := kinds.Builtin().Of(m).Validate(m); len(errs) != 1 {
		t.Errorf("got %v, want one error", errs)
	}
}
