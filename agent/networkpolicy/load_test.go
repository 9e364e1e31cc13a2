package networkpolicy_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/testkit"
)

// listOf returns a YAML list of n maps.
func listOf(n int, item func(i int) string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = "{" + item(i) + "}"
	}
	return "[" + strings.Join(items, ", ") + "]"
}

// restart replaces the node's enforcer, which then writes the whole table.
func (c *cluster) restart(t *testing.T, n *node) {
	n.enforcer = c.newEnforcer(t, n)
	for _, np := range c.policies {
		n.enforcer.SetPolicy(nil, np)
	}
	n.enforcer.PoliciesListed()
	c.sync(t)
}

func (c *cluster) setLimit(namespace string, l *limits.Limit, value string) {
	ns := c.namespaces[namespace].DeepCopy()
	ns.Annotations = map[string]string{limits.Prefix + l.Name: value}
	c.namespaces[namespace] = ns
	for _, n := range c.nodes {
		n.enforcer.SetNamespace(nil, ns)
	}
}

// wantExcess takes nil if the node should have all rules.
func wantExcess(t *testing.T, n *node, l *limits.Limit) {
	t.Helper()
	err := n.enforcer.Failure()
	if (err == nil) != (l == nil) || l != nil && !strings.Contains(err.Error(), "namespace x "+limits.Prefix+l.Name) {
		t.Errorf("the failure is %v, want that of %v", err, l)
	}
}

func TestManyPortsAreFewRules(t *testing.T) {
	c := newCluster(t)
	for policy := range 6 { // 81 is among the ports, and 80 is not
		ports := listOf(5000, func(i int) string { return fmt.Sprint("port: ", 1+2*policy+12*i) })
		c.setPolicy(t, "x", fmt.Sprint("p", policy), in+"ingress: [{ports: "+ports+"}]")
	}
	c.sync(t)
	xa := c.pods[0]
	ya := c.pods[3]
	connects(t, ya, xa.addrs, 81, "xa")
	connects(t, ya, xa.addrs, 80)
	if n := strings.Count(xa.node.host.ns.Shell(t, "nft --terse list table inet holt-policy"), "accept"); n > 50 || xa.node.repair(t) {
		t.Errorf("%d rules accept, or the table counts as changed", n)
	}
}

func TestTheKernelTakesThirtyThousandRules(t *testing.T) {
	testkit.Slow(t)
	c := newCluster(t)
	c.setLimit("x", limits.PolicyTerms, "1M")
	c.apply(t, "podSelector: {matchLabels: {pod: a}}, "+in+"ingress: "+listOf(30_000, func(int) string { return "" }))
	connects(t, c.pods[3], c.pods[0].addrs, 80, "xa")
}

func TestANamespaceBeyondItsLimitIsCutOffAlone(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	xa := c.pods[0]
	xc := c.pods[2]
	yb := c.pods[4]
	za := c.pods[6]
	c.setPolicy(t, "y", "p", in+"ingress: [{ports: [{port: 80}]}]")
	c.apply(t, "podSelector: {matchLabels: {pod: a}}, "+in+"ingress: "+listOf(5000, func(int) string { return "" }))
	for range 2 {
		wantExcess(t, n, limits.PolicyTerms)
		wantExcess(t, c.nodes[1], nil)
		connects(t, za, xa.addrs, 80)
		connects(t, za, xc.addrs, 80, "xc")
		connects(t, za, yb.addrs, 80, "yb")
		connects(t, za, yb.addrs, 81)
		c.restart(t, n)
	}
	c.setLimit("x", limits.PolicyTerms, "5001")
	c.sync(t)
	wantExcess(t, n, nil)
	connects(t, za, xa.addrs, 80, "xa")
}

func TestWhatPoliciesBecomeCountsToo(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	for i := range 1000 {
		n.enforcer.SetPeer(nil, &podpeer.Peer{ObjectMeta: metav1.ObjectMeta{Namespace: "y", Name: fmt.Sprint(i)},
			Addrs: addrs("fd00:42:0:9::%x", i)})
	}
	c.apply(t, in+"ingress: "+listOf(400, func(i int) string {
		return fmt.Sprintf("from: [{namespaceSelector: {matchExpressions: [{key: k%d, operator: DoesNotExist}]}}]", i)
	}))
	wantExcess(t, n, limits.PolicyRanges)
	c.apply(t, in+"ingress: "+listOf(400, func(int) string { return "from: [{namespaceSelector: {}}]" })) // one set
	wantExcess(t, n, nil)

	// Three pods with different policies have six chains, which jump to 20 policies each.
	c.addPod(t, n, "x", "d")
	c.setLimit("x", limits.PolicyTerms, "25")
	c.apply(t, "")
	for i := range 20 {
		c.setPolicy(t, "x", fmt.Sprint("all", i), "policyTypes: [Ingress, Egress]")
	}
	c.sync(t)
	wantExcess(t, n, nil)
	for _, pod := range []string{"a", "c"} {
		c.setPolicy(t, "x", pod, "policyTypes: [Ingress, Egress], podSelector: {matchLabels: {pod: "+pod+"}}")
	}
	c.sync(t)
	wantExcess(t, n, limits.PolicyTerms)
}

func TestAFailingTableStopsOnlySelectedPods(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	c.setPolicy(t, "x", "p", in+"podSelector: {matchLabels: {pod: a}}")
	refusal := errors.New("out of memory")
	n.refusal.Store(&refusal)
	for pod, starts := range map[*host]bool{c.pods[0]: false, c.pods[2]: true, c.pods[4]: true} {
		if err := networkpolicy.AwaitPolicies(t.Context(), nil, n.enforcer, pod.pod, true); (err == nil) != starts {
			t.Errorf("%s: got %v", pod.name, err)
		}
	}
	if err := n.enforcer.Failure(); !errors.Is(err, refusal) {
		t.Errorf("the failure is %v", err)
	}
	n.refusal.Store(nil)
	c.sync(t)
	wantExcess(t, n, nil)
}

func TestAPodWithoutPoliciesStartsDuringASlowTransaction(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	began := make(chan struct{})
	resume := make(chan struct{})
	done := make(chan error)
	c.apply(t, in)
	n.stall = sync.OnceFunc(func() {
		close(began)
		<-resume
	})
	c.setPolicy(t, "x", "p", out)
	go func() { done <- n.enforcer.Sync() }()
	<-began
	c.addPod(t, n, "y", "new")
	pod := c.pods[len(c.pods)-1]
	testkit.Must(t, networkpolicy.AwaitPolicies(t.Context(), nil, n.enforcer, pod.pod, true))
	connects(t, pod, clusterIPs(4), 1080, "yb")
	connects(t, c.pods[3], pod.addrs, 80, "ynew")
	close(resume)
	testkit.Must(t, <-done)
	c.sync(t)
}

func TestTheProxyRefusesWhatTheGateLeavesUnchecked(t *testing.T) {
	c := newCluster(t)
	n := c.nodes[0]
	xa := c.pods[0]
	backend := []netip.AddrPort{netip.AddrPortFrom(c.pods[4].addrs[0], 80)}
	for port := range uint16(6000) {
		n.enforcer.SetDestination(unix.IPPROTO_TCP, netip.AddrPortFrom(clusterIPs(99)[0], 1+port), backend)
	}
	c.apply(t, out+"egress: "+listOf(2000, func(int) string { return "ports: [{port: 81}]" }))
	// The order of the destinations is random, so the Service may be checked or not. Both ways keep the client out.
	refused := &probe{from: xa, protocol: tcp, to: netip.AddrPortFrom(clusterIPs(4)[0], 1080)}
	refused.send(t)
	defer unix.Close(refused.fd)
	connects(t, xa, clusterIPs(4), 1081, "yb")
	if name, _ := refused.result(); name != "" {
		t.Errorf("%s answered", name)
	}
	if !strings.Contains(n.host.ns.Shell(t, "nft list map inet holt-policy services4"), "unchecked") {
		t.Error("the gate has checked all destinations")
	}
}
