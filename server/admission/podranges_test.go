package admission_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

func TestPodRanges(t *testing.T) {
	w := newWorld("10.43.0.0/16", admission.DefaultNodePorts)
	guard := admission.PodRanges{First: dualstack.ValidPrefixes("10.42.0.0/16"), Services: dualstack.ValidPrefixes("10.43.0.0/16"),
		Servers: []netip.Addr{netip.MustParseAddr("192.0.2.1")},
		Balancers: func(fsm.View) []loadbalancer.Range {
			return []loadbalancer.Range{{First: netip.MustParseAddr("203.0.113.8"), Last: netip.MustParseAddr("203.0.113.9")}}
		}}
	steps := []admission.Step{guard.Step, admission.LoadBalancerRanges(guard.First), admission.ServiceCIDRs(guard.First, guard.Balancers)}
	ranges := func(name, text string) *corev1.ConfigMap {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}, Data: map[string]string{"ranges": text}}
	}
	want := func(problem string, op admission.Operation, obj, old fsm.Value) {
		t.Helper()
		a := &admission.Attributes{Operation: op, Kind: kinds.Builtin().ByStore("configmaps"), Object: obj, Old: old, View: w.store.View()}
		if err := admission.Run(t.Context(), steps, a); !strings.Contains(fmt.Sprint(err), problem) {
			t.Errorf("%v: got %v, want %s", obj, err, problem)
		}
	}
	stored := ranges(podranges.ConfigMap, "10.44.0.0/16,10.50.0.0/16")
	want("<nil>", admission.Create, stored, nil)
	w.add(t, stored)
	want("<nil>", admission.Delete, nil, stored)

	w.add(t, serviceCIDR("more", "10.60.0.0/16"))
	w.add(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Spec: corev1.NodeSpec{PodCIDR: "10.44.7.0/24"},
		Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "198.51.100.2"}}}})
	for text, problem := range map[string]string{
		"10.44.0.0/15":                 "<nil>",
		"10.44.0.0/16 x":               "is not a range",
		"10.44.0.0/16 10.43.1.0/24":    "overlaps the Service range 10.43.0.0/16",
		"10.44.0.0/16 10.56.0.0/13":    "overlaps the Service range 10.60.0.0/16",
		"10.44.0.0/16 198.51.100.0/24": "the address 198.51.100.2",
		"10.44.0.0/16 192.0.2.0/24":    "the address 192.0.2.1",
		"10.44.0.0/16 203.0.113.0/24":  "load balancers",
		"10.44.0.0/22":                 "node a is using the subnet 10.44.7.0/24",
	} {
		want(problem, admission.Update, ranges(podranges.ConfigMap, text), stored)
	}
	want("node a is using the subnet", admission.Delete, nil, stored)
	want("does not contain the addresses of pods", admission.Create, serviceCIDR("a", "10.50.1.0/24"), nil)
	want("overlaps the cluster's range 10.50.0.0/16", admission.Create, ranges(loadbalancer.RangesConfigMap, "10.50.0.9"), nil)
}
