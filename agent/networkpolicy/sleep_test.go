package networkpolicy_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
)

func TestPoliciesHoldAfterAWake(t *testing.T) {
	c := newCluster(t)
	xa := c.pods[0]
	permitted := c.pods[2] // xc
	denied := c.pods[4]    // yb
	c.apply(t, in+ofA+"ingress: [{from: [{podSelector: {}}]}]")
	unmarked := c.setService(0, xa)
	mark := func(mark appsleep.Mark) {
		marked := servicefeed.Entry{Name: unmarked.Name, Service: unmarked.Service}
		for _, slice := range unmarked.Slices {
			slice = slice.DeepCopy()
			slice.Labels = map[string]string{appsleep.Label: string(mark), discoveryv1.LabelServiceName: slice.Name}
			marked.Slices = append(marked.Slices, slice)
		}
		xa.node.proxy.Update([]servicefeed.Entry{marked})
		c.sync(t)
	}
	dial := func(from *host, ip netip.Addr) net.Conn {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		conn, err := from.ns.Dial(ctx, "tcp", netip.AddrPortFrom(ip, 1080).String())
		testkit.Must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
		return conn
	}

	mark(appsleep.MarkAsleep(1))
	var served, rejected []net.Conn
	for _, ip := range clusterIPs(0) {
		served = append(served, dial(permitted, ip))
		rejected = append(rejected, dial(denied, ip))
	}
	targets := []appsleep.Target{{NamespacedName: unmarked.Name}}
	testkit.Await(t, "all clients are waiting", func() bool { return xa.node.proxy.Activity(targets)[0].Open == 4 })
	mark(appsleep.MarkAwake)
	for _, conn := range served {
		if got, err := io.ReadAll(conn); string(got) != "xa" {
			t.Errorf("the permitted client got %q, %v", got, err)
		}
	}
	for _, conn := range rejected {
		if got, err := io.ReadAll(conn); len(got) > 0 || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the denied client got %q, %v; want a reset", got, err)
		}
	}

	mark("") // the gate drops the first packet again
	connects(t, denied, clusterIPs(0), 1080)
}
