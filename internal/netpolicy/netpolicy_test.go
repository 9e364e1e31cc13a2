package netpolicy_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/netpolicy"
)

const tcp = 6

func policy(t *testing.T, name, spec string) *networkingv1.NetworkPolicy {
	t.Helper()
	np := &networkingv1.NetworkPolicy{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	if err := yaml.UnmarshalStrict([]byte("{"+spec+"}"), &np.Spec); err != nil {
		t.Fatal(err)
	}
	return np
}

func pod(app, ip string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: app, Labels: map[string]string{"app": app}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "sql", ContainerPort: 5432}}}}},
		Status:     corev1.PodStatus{PodIP: ip, PodIPs: []corev1.PodIP{{IP: ip}}},
	}
}

const webReachesDB = `podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress],
  ingress: [{from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: sql}]}]`

func TestCompileMergesBlocksAndPorts(t *testing.T) {
	compiled := netpolicy.Compile(policy(t, "p", `ingress: [{
  from: [{ipBlock: {cidr: 10.0.0.0/24, except: [10.0.0.0/26]}}, {ipBlock: {cidr: 10.0.1.0/24}}],
  ports: [{port: 443}, {port: 80, endPort: 89}, {port: 90}]}]`))
	rule := compiled.Rules[netpolicy.Ingress][0]
	if got := fmt.Sprint(rule.Blocks, rule.Ports.Numbered); got != "[10.0.0.64-10.0.1.255] [[{80 90} {443 443}] [] []]" {
		t.Errorf("the blocks and ports are %s", got)
	}
}

func TestModelFollowsPodsAndPolicies(t *testing.T) {
	web := netip.MustParseAddr("10.42.1.2")
	db := netip.MustParseAddr("10.42.0.2")
	m := netpolicy.NewModel([]netip.Prefix{netip.MustParsePrefix("10.42.0.0/24")})
	want := func(when string, permitted bool) {
		t.Helper()
		if got := m.Permits(web, tcp, netip.AddrPortFrom(db, 5432), false); got != permitted {
			t.Errorf("%s: Permits returns %t", when, got)
		}
	}
	want("before the local pod is known", false)
	m.SetLocalPod("link", []netip.Addr{db}, pod("db", ""))
	want("without a policy", true)
	m.SetPolicy("shop", "p", netpolicy.Compile(policy(t, "p", webReachesDB)))
	want("from an unknown client", false)
	m.SetPeer("shop", "web", podpeer.Of(pod("web", web.String())))
	want("from the selected client", true)

	m.ClearTouched()
	m.SetLocalPod("link", []netip.Addr{db}, nil)
	want("after the server's object is deleted", true)
	m.SetPeer("shop", "web", nil)
	want("after the client is deleted", false)
	if touched := m.Touched(); len(touched) != 1 || !touched[web] {
		t.Errorf("touched are %v, want only the client", touched)
	}
	m.SetPolicy("shop", "p", nil)
	want("after the policy is deleted", true)
}

func TestJudge(t *testing.T) {
	judge := netpolicy.NewJudge([]*networkingv1.NetworkPolicy{
		policy(t, "db", webReachesDB),
		policy(t, "all", "policyTypes: [Ingress, Egress]"),
		policy(t, "web", `podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress, Egress],
  ingress: [{from: [{namespaceSelector: {matchLabels: {holt.dev/sites: "true"}}}]}], egress: [{ports: [{protocol: UDP, port: 53}]}]`),
	})
	db := pod("db", "10.42.0.2")
	web := pod("web", "10.42.0.3")
	dns := netip.MustParseAddr("10.43.0.10")
	node := &corev1.Node{Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}}}}
	if got := judge.Isolating(db, networkingv1.PolicyTypeIngress); !slices.Equal(got, []string{"all", "db"}) {
		t.Errorf("the isolating policies are %v", got)
	}
	for name, c := range map[string]struct{ got, want bool }{
		"a client reaches db's named port": {judge.AdmitsSome(db, corev1.ProtocolTCP, 5432), true},
		"a client reaches another port":    {judge.AdmitsSome(db, corev1.ProtocolTCP, 80), false},
		"sites reach web":                  {judge.AdmitsSites(web, 80, node), true},
		"sites reach db":                   {judge.AdmitsSites(db, 5432, node), false},
		"web reaches DNS":                  {judge.AllowsDNS(web, dns, nil), true},
		"db reaches DNS":                   {judge.AllowsDNS(db, dns, nil), false},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %t", name, c.got)
		}
	}
}
