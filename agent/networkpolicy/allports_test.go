package networkpolicy_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/testkit"
)

func TestPoliciesHoldForAllPorts(t *testing.T) {
	c := newCluster(t)
	xa := c.pods[0]
	xb := c.pods[1] // on the other node
	yb := c.pods[4]
	entry := c.setService(0, xa)
	entry.Service = entry.Service.DeepCopy()
	entry.Service.Annotations = map[string]string{serviceproxy.AllPortsAnnotation: "true"}
	for _, n := range c.nodes {
		n.proxy.Update([]servicefeed.Entry{entry})
	}
	wantRefused := func(from *host, port uint16) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for _, ip := range clusterIPs(0) {
			to := netip.AddrPortFrom(ip, port)
			if _, err := from.ns.Dial(ctx, "tcp", to.String()); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%s to %s: got %v, want a refusal", from.name, to, err)
			}
			check(t, &probe{from: from, protocol: udp, to: to})
		}
	}

	c.apply(t, in+ofA+"ingress: [{from: [{podSelector: {}}], ports: [{port: 80}]}]")
	connects(t, xb, clusterIPs(0), 80, "xa")
	wantRefused(xb, 81)
	wantRefused(yb, 80)

	// As in an internal network of Compose, no rule has the cluster IP.
	c.apply(t, "policyTypes: [Egress], egress: [{to: [{podSelector: {}}], ports: [{port: 81}, {port: 81, protocol: UDP}]}]")
	connects(t, xb, clusterIPs(0), 81, "xa")
	wantRefused(xb, 80)
	for _, ip := range clusterIPs(0) {
		check(t, &probe{from: xb, protocol: udp, to: netip.AddrPortFrom(ip, 81), want: []string{"xa"}})
		wantPingAnswered(t, xb, ip)
	}
}

func wantPingAnswered(t *testing.T, from *host, ip netip.Addr) {
	t.Helper()
	network := "ip4:icmp"
	request := []byte{8, 0, 0xf7, 0xff, 0, 0, 0, 0}
	replyType := byte(0)
	if ip.Is6() {
		network = "ip6:ipv6-icmp"
		request[0] = 128 // the kernel fills in the checksum
		replyType = 129
	}
	conn, err := from.ns.Dial(t.Context(), network, ip.String())
	testkit.Must(t, err)
	defer conn.Close()
	_, err = conn.Write(request)
	testkit.Must(t, err)
	testkit.Must(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	reply := make([]byte, 128)
	if _, _, err := conn.(*net.IPConn).ReadFrom(reply); err != nil || reply[0] != replyType {
		t.Errorf("ping %s: got the type %d, %v", ip, reply[0], err)
	}
}
