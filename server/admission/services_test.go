package admission_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// write passes a specification through defaults, the allocator and validation. It stores only a new Service.
func (w *world) write(t *testing.T, name, spec string, old *corev1.Service) (s *corev1.Service, err error) {
	t.Helper()
	s = service(name, "")
	s.Spec.Ports = []corev1.ServicePort{{Port: 80}}
	if err := yaml.UnmarshalStrict([]byte("{"+spec+"}"), &s.Spec); err != nil {
		t.Fatal(err)
	}
	if old == nil {
		writepath.BeforeCreate(w.kind, s, "uid", time.Now(), nil)
		err = w.create(s, admission.Committed)
	} else {
		err = writepath.BeforeUpdate(w.kind, s, old, nil)
		if err == nil {
			err = w.update(s, old)
		}
		if err == nil {
			err = w.kind.ValidateUpdate(s, old).ToAggregate()
		}
	}
	if err == nil {
		err = w.kind.Validate(s).ToAggregate()
	}
	return s, err
}

func (w *world) add(t *testing.T, obj fsm.Value) {
	t.Helper()
	op, err := writepath.CreateOp(kinds.Builtin().Of(obj), obj)
	if err == nil {
		err = w.store1(op)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestFamilies(t *testing.T) {
	const (
		four = "10.0.0.0/24"
		six  = "fd00::/112"
		dual = "10.0.0.0/24,fd00::/112"
	)
	const both = `ipFamilyPolicy: RequireDualStack, clusterIP: 10.0.0.5, clusterIPs: [10.0.0.5, "fd00::5"]`
	for _, c := range []struct{ ranges, create, update, want string }{
		{four, "", "", "SingleStack [IPv4] [10.0.0."},
		{six, "", "", "SingleStack [IPv6] [fd00::"},
		{four, "ipFamilies: [IPv6]", "", "not configured"},
		{four, "clusterIP: None", "", "RequireDualStack [IPv4 IPv6] [None]"},
		{four, "clusterIP: None", "ipFamilyPolicy: SingleStack", "SingleStack [IPv4] [None]"},
		{dual, "clusterIP: None, selector: {a: b}", "", "SingleStack [IPv4] [None]"},
		{dual, `clusterIP: "fd00::5", ipFamilyPolicy: PreferDualStack`, "", "[IPv6 IPv4] [fd00::5 10.0.0."},
		{dual, "clusterIP: 10.0.0.5", "ipFamilyPolicy: RequireDualStack", "[IPv4 IPv6] [10.0.0.5 fd00::"},
		{dual, both, "selector: {a: b}", "RequireDualStack [IPv4 IPv6] [10.0.0.5 fd00::5]"},
		{dual, both, "clusterIP: 10.0.0.5", "[10.0.0.5 fd00::5]"},
		{dual, both, "ipFamilyPolicy: SingleStack", "SingleStack [IPv4] [10.0.0.5]"},
		{dual, both, "clusterIPs: [10.0.0.5]", "must be 'SingleStack' to release"},
		{dual, both, `clusterIPs: [10.0.0.5, "fd00::6"]`, "may not change once set"},
		{dual, both, "ipFamilies: [IPv6, IPv4]", "expected an IPv6 value"},
		{dual, "type: ExternalName, externalName: a", "ipFamilies: [IPv6]", "SingleStack [IPv6] [fd00::"},
	} {
		w := newWorld(c.ranges, admission.DefaultNodePorts)
		s, err := w.write(t, "a", c.create, nil)
		if err == nil && c.update != "" {
			s, err = w.write(t, "a", c.update, s)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(*s.Spec.IPFamilyPolicy, s.Spec.IPFamilies, s.Spec.ClusterIPs)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestSpellingsOfAnAddressAreOne(t *testing.T) {
	w := newWorld("fd00::/112", admission.DefaultNodePorts)
	if err := w.create(service("a", "FD00:0::B"), admission.Committed); err != nil {
		t.Fatal(err)
	}
	if w.create(service("b", "fd00::b"), admission.Committed) == nil {
		t.Error("two Services have one address")
	}
}

func TestNodePortsOfLoadBalancers(t *testing.T) {
	w := newWorld("10.0.0.0/24", admission.DefaultNodePorts)
	const (
		local = "type: LoadBalancer, externalTrafficPolicy: Local, "
		bare  = "allocateLoadBalancerNodePorts: false"
	)
	old, err := w.write(t, "a", local, nil)
	if err != nil || old.Spec.HealthCheckNodePort == 0 {
		t.Fatal(old.Spec, err)
	}
	health := old.Spec.HealthCheckNodePort
	if s, err := w.write(t, "a", local+bare, old); err != nil || s.Spec.Ports[0].NodePort != 0 || s.Spec.HealthCheckNodePort != health {
		t.Errorf("without node ports: %v, %v", s.Spec, err)
	}
	if _, err := w.write(t, "a", local+"healthCheckNodePort: 30001", old); err == nil {
		t.Error("the health check port has changed")
	}
	if _, err := w.write(t, "b", fmt.Sprintf("%s, ports: [{port: 1, nodePort: %d}]", local+bare, health), nil); err == nil {
		t.Error("another Service has the health check port")
	}
}

func TestStaticBandsComeLast(t *testing.T) {
	w := newWorld("10.0.0.0/27", admission.PortRange{First: 30000, Last: 30029})
	for i := range 28 {
		s := service(fmt.Sprint("s", i), "", 0)
		if err := w.create(s, admission.Committed); err != nil {
			t.Fatal(err)
		}
		dynamic := i < 14
		if kinds.ClusterIPs(s)[0].As4()[3] > 16 != dynamic || s.Spec.Ports[0].NodePort >= 30016 != dynamic {
			t.Fatalf("Service %d: %v", i, s.Spec)
		}
	}
}

func serviceCIDR(name, cidr string) *networkingv1.ServiceCIDR {
	return &networkingv1.ServiceCIDR{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: networkingv1.ServiceCIDRSpec{CIDRs: []string{cidr}}}
}

func TestServiceCIDRsExtendTheRange(t *testing.T) {
	w := newWorld("10.0.0.0/30", admission.DefaultNodePorts)
	deleted := serviceCIDR("deleted", "10.2.0.0/24")
	deleted.DeletionTimestamp = new(metav1.Now())
	w.add(t, deleted)
	w.add(t, serviceCIDR("more", "10.1.0.0/30"))
	w.add(t, &networkingv1.IPAddress{ObjectMeta: metav1.ObjectMeta{Name: "10.1.0.2"}})
	for i, want := range []string{"10.0.0.2", "10.1.0.1", ""} {
		s := service(fmt.Sprint("s", i), "")
		if err := w.create(s, admission.Committed); s.Spec.ClusterIP != want || (err == nil) != (want != "") {
			t.Errorf("got %q, %v, want %q", s.Spec.ClusterIP, err, want)
		}
	}
}

func TestAllocationDoesNotReadAllServices(t *testing.T) {
	w := newWorld("10.0.0.0/16", admission.DefaultNodePorts)
	create := func(name string, o admission.Outcome) {
		if err := w.create(service(name, ""), o); err != nil {
			t.Fatal(err)
		}
	}
	cost := func() float64 { return testing.AllocsPerRun(100, func() { create("a", admission.Abandoned) }) }
	empty := cost()
	for i := range 2000 {
		create(fmt.Sprint("s", i), admission.Committed)
	}
	if full := cost(); full > 3*empty {
		t.Errorf("%v allocations beside 2,000 Services, %v beside no Service", full, empty)
	}
}

func TestRangesThatCannotWork(t *testing.T) {
	w := newWorld("10.0.0.0/24", admission.DefaultNodePorts)
	pods := []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}
	balancers := func(fsm.View) []loadbalancer.Range {
		return []loadbalancer.Range{{First: netip.MustParseAddr("203.0.113.8"), Last: netip.MustParseAddr("203.0.113.9")}}
	}
	w.add(t, &discoveryv1.EndpointSlice{Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"198.51.100.2"}}},
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "kubernetes", Labels: map[string]string{discoveryv1.LabelServiceName: "kubernetes"}}})
	steps := []admission.Step{admission.LoadBalancerRanges(pods), admission.ServiceCIDRs(pods, balancers, netip.MustParseAddr("192.0.2.1"))}
	ranges := func(text string) fsm.Value {
		return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: loadbalancer.RangesConfigMap},
			Data: map[string]string{"a": text}}
	}
	utf16 := ranges("").(*corev1.ConfigMap)
	utf16.BinaryData = map[string][]byte{"b": []byte("\xff\xfe1\x00")}
	for obj, valid := range map[fsm.Value]bool{ranges("192.0.2.9"): true, ranges("x"): false, ranges("10.42.1.0/24"): false,
		serviceCIDR("a", "203.0.113.0/24"): false, serviceCIDR("a", "198.51.100.0/24"): false,
		utf16: false, serviceCIDR("a", "127.0.0.0/16"): false, serviceCIDR("a", "ff02::/112"): false,
		serviceCIDR("a", "10.44.0.0/16"): true, serviceCIDR("a", "10.0.0.0/8"): false, serviceCIDR("a", "192.0.2.0/24"): false} {
		a := &admission.Attributes{Operation: admission.Create, Kind: kinds.Builtin().Of(obj), Object: obj, View: w.store.View()}
		if err := admission.Run(t.Context(), steps, a); (err == nil) != valid {
			t.Errorf("%v: %v", obj, err)
		}
	}
}
