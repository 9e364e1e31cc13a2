package servicecidr_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/servicecidr"
	"github.com/holt-project/holt/server/kinds"
)

func service(name string, ips ...string) *corev1.Service {
	return &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.ServiceSpec{ClusterIP: ips[0], ClusterIPs: ips, Ports: []corev1.ServicePort{{Port: 80}}}}
}

func TestRangeStaysWhileAServiceNeedsIt(t *testing.T) {
	c := ct.New(t)
	loop := c.Loop(servicecidr.New(nil))
	for name, cidr := range map[string]string{"narrow": "10.1.0.0/24", "wide": "10.1.0.0/16"} {
		c.Create(&networkingv1.ServiceCIDR{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: networkingv1.ServiceCIDRSpec{CIDRs: []string{cidr}}})
	}
	c.Create(service("web", "10.1.0.5"))
	expect := func(want ...string) {
		t.Helper()
		c.Now = c.Time().Add(time.Hour)
		c.Settle(nil, loop)
		c.Idle(loop)
		var got []string
		for _, r := range ct.List[*networkingv1.ServiceCIDR](c) {
			got = append(got, r.Name+" "+string(meta.FindStatusCondition(r.Status.Conditions, "Ready").Status))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect("narrow True", "wide True")
	c.Delete(ct.Get[*networkingv1.ServiceCIDR](c, "narrow"))
	expect("wide True")
	c.Delete(ct.Get[*networkingv1.ServiceCIDR](c, "wide"))
	expect("wide False")
	c.Delete(ct.Get[*corev1.Service](c, "web"))
	expect()
}

func TestDefaultRangeComesBack(t *testing.T) {
	c := ct.New(t)
	configured := []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}
	loop := c.Loop(servicecidr.New(configured))
	c.Create(servicecidr.Default(configured))
	c.Delete(ct.Get[*networkingv1.ServiceCIDR](c, "kubernetes"))
	c.Now = c.Time().Add(time.Hour)
	c.Settle(nil, loop)
	if got := ct.Get[*networkingv1.ServiceCIDR](c, "kubernetes"); !meta.IsStatusConditionTrue(got.Status.Conditions, "Ready") {
		t.Errorf("got %v", got)
	}
}

// A backup may be taken between the write of a Service and the write of its IPAddress.
func TestAddressesAreRepaired(t *testing.T) {
	c := ct.New(t)
	for ip, manager := range map[string]string{"10.1.0.5": kinds.IPAllocator, "10.1.0.6": kinds.IPAllocator, "10.1.0.7": "user"} {
		c.Create(&networkingv1.IPAddress{ObjectMeta: metav1.ObjectMeta{Name: ip, Labels: map[string]string{networkingv1.LabelManagedBy: manager}},
			Spec: networkingv1.IPAddressSpec{ParentRef: &networkingv1.ParentReference{Resource: "services", Name: "gone"}}})
	}
	c.Create(service("web", "10.1.0.5", "FD00::5"), service("headless", "None"))
	loop := c.Loop(servicecidr.NewAddresses())
	expect := func(want ...string) {
		t.Helper()
		c.Settle(nil, loop)
		var got []string
		for _, a := range ct.List[*networkingv1.IPAddress](c) {
			got = append(got, a.Name+" "+a.Spec.ParentRef.Name)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect("10.1.0.5 web", "10.1.0.7 gone", "fd00::5 web")
	c.Delete(ct.Get[*corev1.Service](c, "web"))
	expect("10.1.0.7 gone")
}
