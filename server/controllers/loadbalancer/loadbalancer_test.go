package loadbalancer_test

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	lb "github.com/holt-project/holt/internal/contract/network/loadbalancer"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/loadbalancer"
	"github.com/holt-project/holt/server/controllers/portclaim"
)

const onNodes = "NodeAddresses 192.0.2.1 192.0.2.2"

type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func newWorld(t *testing.T, config loadbalancer.Config) *world {
	c := ct.New(t)
	w := &world{c, t, c.Loop(loadbalancer.New(config))}
	w.node("1", corev1.ConditionTrue)
	w.node("2", corev1.ConditionTrue)
	return w
}

func (w *world) node(n string, ready corev1.ConditionStatus) {
	w.Put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n" + n}, Status: corev1.NodeStatus{
		Addresses:  []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2." + n}},
		Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}}}})
}

func (w *world) ranges(data map[string]string) {
	w.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: lb.RangesConfigMap}, Data: data})
}

// apply changes the Service's specification, or creates the Service with port 80. Annotations are KEY=VALUE.
func (w *world) apply(name, spec string, annotations ...string) {
	change := func(s *corev1.Service) {
		if err := yaml.UnmarshalStrict([]byte("{"+spec+"}"), &s.Spec); err != nil {
			w.t.Fatal(err)
		}
		for _, a := range annotations {
			key, value, _ := strings.Cut(a, "=")
			metav1.SetMetaDataAnnotation(&s.ObjectMeta, key, value)
		}
	}
	if _, exists := ct.Find[*corev1.Service](w.Cluster, name); exists {
		ct.Edit(w.Cluster, name, change)
		return
	}
	s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer,
		IPFamilies: []corev1.IPFamily{corev1.IPv4Protocol}, Ports: []corev1.ServicePort{{Port: 80}}}}
	change(s)
	w.Create(s)
}

// expect compares the condition's reason and the addresses, and looks for a part of the message.
func (w *world) expect(name, want, message string) {
	w.t.Helper()
	w.Settle(nil, w.loop)
	w.Idle(w.loop)
	status := ct.Get[*corev1.Service](w.Cluster, name).Status
	c := meta.FindStatusCondition(status.Conditions, lb.Condition)
	if c == nil {
		c = &metav1.Condition{Reason: "-"}
	}
	got := c.Reason
	for _, in := range status.LoadBalancer.Ingress {
		got += " " + in.IP
	}
	if got != want || !strings.Contains(c.Message, message) {
		w.t.Fatalf("%s: %s (%s), want %s (%s)", name, got, c.Message, want, message)
	}
}

func TestAddressesOfRanges(t *testing.T) {
	w := newWorld(t, loadbalancer.Config{})
	w.ranges(map[string]string{"default": "192.0.2.2-192.0.2.4", "public": "198.51.100.0/24 2001:db8::/64"})
	w.apply("c", "")
	w.apply("b", "loadBalancerIP: 192.0.2.3")
	w.apply("a", "")
	w.expect("c", "AddressAssigned 192.0.2.4", "")
	w.expect("b", "AddressAssigned 192.0.2.3", "")
	w.expect("a", "RangeFull", "")
	for ip, want := range map[string]string{"192.0.2.3": "AddressInUse", "192.0.2.2": "AddressInUse", "192.0.2.9": "AddressNotInRange", "x": "InvalidAddress"} {
		w.apply("c", "loadBalancerIP: "+ip)
		w.expect("c", want+" 192.0.2.4", "")
	}
	w.apply("c", "loadBalancerIP: 198.51.100.1")
	w.expect("c", "AddressAssigned 198.51.100.1", "")
	w.apply("a", "ipFamilies: [IPv4, IPv6], ipFamilyPolicy: PreferDualStack")
	w.expect("a", "AddressAssigned 192.0.2.4", "")
	w.apply("a", "", lb.RangeAnnotation+"=public")
	w.expect("a", "AddressAssigned 198.51.100.2 2001:db8::1", "")
	w.apply("a", "", lb.RangeAnnotation+"=nodes")
	w.expect("a", onNodes, "")
	w.ranges(nil)
	w.expect("b", "NoRange 192.0.2.3", "")
	w.apply("gateway", "", lb.NodesAnnotation+"=")
	w.expect("gateway", "NoRange", "")
}

func TestAnnotationsOfMetalLB(t *testing.T) {
	w := newWorld(t, loadbalancer.Config{})
	w.apply("web", "", "metallb.universe.tf/loadBalancerIPs=192.0.2.20")
	w.expect("web", onNodes, "MetalLB's annotations have no effect")
	w.ranges(map[string]string{"default": "192.0.2.10-192.0.2.20", "public": "198.51.100.0/24"})
	w.expect("web", "AddressAssigned 192.0.2.20", "")
	w.apply("web", "", "metallb.io/loadBalancerIPs=192.0.2.19")
	w.expect("web", "AddressAssigned 192.0.2.19", "")
	w.apply("pooled", "", "metallb.io/address-pool=public")
	w.expect("pooled", "AddressAssigned 198.51.100.1", "")
	w.apply("pooled", "", "metallb.io/address-pool=other")
	w.expect("pooled", "NoRange 198.51.100.1", `"other"`)
}

func TestSharedAddress(t *testing.T) {
	const (
		key    = "metallb.io/allow-shared-ip="
		shared = "loadBalancerIP: 192.0.2.15, "
	)
	w := newWorld(t, loadbalancer.Config{})
	w.ranges(map[string]string{"default": "192.0.2.10-192.0.2.20"})
	w.apply("tcp", shared+"ports: [{port: 53}]", key+"dns")
	w.apply("udp", shared+"ports: [{port: 53, protocol: UDP}]", key+"dns")
	w.apply("web", "", key+"dns")
	w.apply("same-port", shared+"ports: [{port: 53}]", key+"dns")
	w.apply("other-key", shared+"ports: [{port: 54}]", key+"other")
	w.apply("no-key", shared+"ports: [{port: 55}]")
	for _, name := range []string{"tcp", "udp", "web"} {
		w.expect(name, "AddressAssigned 192.0.2.15", "")
	}
	w.expect("same-port", "AddressInUse", "Service default/tcp, which already uses the port 53/TCP")
	w.expect("other-key", "AddressInUse", "allow-shared-ip")
	w.expect("no-key", "AddressInUse", "allow-shared-ip")

	// The Service that was edited gives way, also if it is the oldest.
	w.apply("tcp", "ports: [{port: 80}]")
	w.expect("tcp", "AddressInUse", "Service default/web")
	w.expect("same-port", "AddressAssigned 192.0.2.15", "")
	w.apply("web", "", key)
	w.expect("web", "AddressAssigned 192.0.2.10", "")
	w.expect("udp", "AddressAssigned 192.0.2.15", "")
}

func TestOlderClaimKeepsAPort(t *testing.T) {
	w := newWorld(t, loadbalancer.Config{Reserved: portclaim.Reserved{6443}})
	w.apply("oldest", "ports: [{name: a, port: 81}]")
	w.apply("older", "")
	w.apply("later", "")
	w.apply("udp", "ports: [{port: 80, protocol: UDP}]")
	w.apply("api", "ports: [{port: 6443}]")
	w.expect("older", onNodes, "")
	w.expect("udp", onNodes, "")
	w.expect("later", "PortInUse", "80/TCP on the nodes belongs to Service default/older")
	w.expect("api", "PortInUse", "Holt itself")
	w.Now = time.Now().Add(time.Hour)
	w.apply("oldest", "ports: [{name: a, port: 81}, {name: b, port: 80}]")
	w.expect("oldest", "PortInUse 192.0.2.1 192.0.2.2", "default/older")
	w.apply("older", "type: ClusterIP")
	w.expect("older", "-", "")
	w.expect("later", onNodes, "")
	w.node("1", corev1.ConditionUnknown)
	w.expect("later", "NodeAddresses 192.0.2.2", "")
	w.node("2", corev1.ConditionUnknown)
	w.expect("later", "NodeAddresses 192.0.2.2", "")
}

func TestSitesClaimPorts(t *testing.T) {
	since := map[int32]time.Time{80: time.Now().Add(-time.Hour), 443: time.Now().Add(time.Hour)}
	w := newWorld(t, loadbalancer.Config{Sites: []portclaim.Sites{{Oldest: func(_ fsm.View, port int32) (portclaim.Claim, bool) {
		return portclaim.Claim{Kind: "Ingress", Namespace: "shop", Name: "web", Since: since[port]}, true
	}}}})
	w.apply("later", "")
	w.apply("older", "ports: [{port: 443}]")
	w.expect("later", "PortInUse", "Ingress shop/web")
	w.expect("older", onNodes, "")
}

func TestLocalPolicyListsNodesWithBackends(t *testing.T) {
	w := newWorld(t, loadbalancer.Config{})
	w.apply("web", "externalTrafficPolicy: Local")
	w.expect("web", onNodes, "")
	w.Create(&discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: "web", Labels: map[string]string{discoveryv1.LabelServiceName: "web"}},
		AddressType: "IPv4", Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"10.42.0.1"}, NodeName: new("n2")}}})
	w.expect("web", "NodeAddresses 192.0.2.2", "")
}

func TestOtherControllersKeepTheirStatus(t *testing.T) {
	w := newWorld(t, loadbalancer.Config{})
	set := func(name string, ingress ...corev1.LoadBalancerIngress) {
		ct.EditStatus(w.Cluster, name, func(s *corev1.Service) { s.Status.LoadBalancer.Ingress = ingress })
	}
	w.apply("class", "loadBalancerClass: example.com/other")
	w.apply("theirs", "")
	set("theirs", corev1.LoadBalancerIngress{IP: "203.0.113.1"})
	w.apply("web", "")
	w.expect("class", "-", "")
	w.expect("web", onNodes, "")
	set("web")
	w.expect("web", "OtherController", "")
	set("web", corev1.LoadBalancerIngress{IP: "203.0.113.2"})
	w.expect("web", "OtherController 203.0.113.2", "")
	ct.EditStatus(w.Cluster, "web", func(s *corev1.Service) { s.Status = corev1.ServiceStatus{} })
	w.expect("web", onNodes, "")
	w.loop = w.Loop(loadbalancer.New(loadbalancer.Config{Off: true}))
	w.expect("web", "-", "")
	w.expect("theirs", "- 203.0.113.1", "")
}

func TestEditTakesNoPortFromASite(t *testing.T) {
	site := portclaim.Claim{Kind: "Ingress", Namespace: "shop", Name: "web", Since: time.Now().Add(time.Hour)}
	for before, edit := range map[string]string{
		"type: ClusterIP": "type: LoadBalancer", "ports: [{port: 6443}]": "ports: [{port: 80}]", "loadBalancerIP: 192.0.2.9": `loadBalancerIP: ""`,
	} {
		t.Run(edit, func(t *testing.T) {
			w := newWorld(t, loadbalancer.Config{Reserved: portclaim.Reserved{6443},
				Sites: []portclaim.Sites{{Oldest: func(fsm.View, int32) (portclaim.Claim, bool) { return site, true }}}})
			w.apply("web", before)
			w.Settle(nil, w.loop)
			w.Now = site.Since.Add(time.Hour)
			w.apply("web", edit)
			w.expect("web", "PortInUse", "Ingress shop/web")
		})
	}
}

func TestDefaultRangeLacksAFamily(t *testing.T) {
	w := newWorld(t, loadbalancer.Config{})
	w.ranges(map[string]string{"default": "192.0.2.9", "public": "2001:db8::/64"})
	w.apply("web", "ipFamilies: [IPv6]")
	w.expect("web", "NoRange", `no IPv6 range named "default"`)
}
