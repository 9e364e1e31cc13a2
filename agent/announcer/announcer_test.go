package announcer

import (
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// entry returns a load balancer with a ready endpoint on node a and an unready one on node b.
func entry(name, ip string) servicefeed.Entry {
	s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}}
	s.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: ip}}
	s.Status.Conditions = []metav1.Condition{{Type: loadbalancer.Condition, Message: loadbalancer.Message("", s.Status.LoadBalancer.Ingress)}}
	return servicefeed.Entry{Name: types.NamespacedName{Name: name}, Service: s, Slices: []*discoveryv1.EndpointSlice{{AddressType: "IPv4",
		Endpoints: []discoveryv1.Endpoint{{NodeName: new("a")}, {NodeName: new("b"), Conditions: discoveryv1.EndpointConditions{Ready: new(false)}}}}}}
}

func TestCandidates(t *testing.T) {
	var nodes []*corev1.Node
	for _, n := range [][2]string{{"a", "plain"}, {"b", "edge"}, {"c", corev1.LabelNodeExcludeBalancers}} {
		nodes = append(nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n[0], Labels: map[string]string{n[1]: ""}},
			Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}})
	}
	e := entry("web", "192.0.2.1")
	expect := func(why, ip, want string) {
		t.Helper()
		c := candidatesOf(netip.MustParseAddr(ip), e)
		got := ""
		for _, n := range nodes {
			if c.include(n) {
				got += n.Name + string(rune('0'+c.rank(n.Name, nodes)))
			}
		}
		if got != want {
			t.Errorf("%s: nodes and ranks are %q, want %q", why, got, want)
		}
	}
	expect("policy Cluster", "192.0.2.1", "a0b5")
	expect("no backend of the family", "2001:db8::1", "")
	e.Service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	expect("policy Local", "192.0.2.1", "a0")
	e.Service.Annotations = map[string]string{loadbalancer.NodesAnnotation: "edge"}
	expect("a Gateway", "192.0.2.1", "b0")
}

func TestSharedAddressStaysWhileAnyServiceHasABackend(t *testing.T) {
	a := New(Config{}, nil)
	ip := netip.MustParseAddr("192.0.2.1")
	served := entry("served", ip.String())
	empty := entry("empty", ip.String())
	empty.Slices = nil
	for _, e := range []servicefeed.Entry{served, empty, {Name: empty.Name}, empty} {
		a.update(e)
		if a.addresses[ip] == nil || !a.addresses[ip].candidates.backends["a"] {
			t.Fatalf("after %v, the node with the backend is no candidate", e.Name)
		}
	}
	a.update(servicefeed.Entry{Name: served.Name})
	if len(a.addresses[ip].candidates.backends) > 0 {
		t.Errorf("the deleted Service's backends still count")
	}
}

func TestAddressPassesToAnotherService(t *testing.T) {
	a := New(Config{}, nil)
	old := entry("old", "192.0.2.1")
	next := entry("next", "192.0.2.1")
	for _, e := range []servicefeed.Entry{old, next, {Name: old.Name}} {
		a.update(e)
		if len(a.addresses) != 1 {
			t.Fatalf("after %v: %v", e.Name, a.addresses)
		}
	}
	next.Service.Status.LoadBalancer.Ingress[0].IP = "192.0.2.2" // by another controller
	a.update(next)
	if len(a.addresses)+len(a.byService) > 0 {
		t.Errorf("left: %v, %v", a.addresses, a.byService)
	}
}
