package node_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestSecondaryAddressComesFromTheSameLink(t *testing.T) {
	ns := nstest.New(t)
	ns.Shell(t, `ip link add up0 type veth peer name up1; ip link set up0 up; ip link set up1 up
		echo 2 >/proc/sys/net/ipv6/conf/up0/use_tempaddr
		ip addr add 192.0.2.1/24 dev up0; ip addr add 198.51.100.1/24 dev up1
		ip addr add 2001:db8::1/64 dev up0 nodad mngtmpaddr; ip addr add 2001:db8::2/64 dev up0 nodad preferred_lft 0`)
	const (
		ipv4 = "10.42.0.0/16"
		ipv6 = "fd00:42::/48"
	)
	for _, c := range []struct {
		primary, secondary string
		ranges             []string
		want               string
	}{
		{"192.0.2.1", "", []string{ipv4}, "192.0.2.1 <nil>"},
		{"192.0.2.1", "", []string{ipv4, ipv6}, "192.0.2.1,2001:db8::1 <nil>"},
		{"2001:db8::1", "", []string{ipv6, ipv4}, "2001:db8::1,192.0.2.1 <nil>"},
		{"198.51.100.1", "2001:db8::1", []string{ipv4, ipv6}, "198.51.100.1,2001:db8::1 <nil>"},
		{"198.51.100.1", "", []string{ipv4, ipv6}, "has no IPv6 address"},
		{"192.0.2.1", "2001:db8::1", []string{ipv4}, "has no IPv6 range"},
	} {
		secondary, _ := netip.ParseAddr(c.secondary)
		var addrs dualstack.Addrs
		err := ns.Do(func() (err error) {
			addrs, err = node.Addresses(netip.MustParseAddr(c.primary), secondary, dualstack.ValidPrefixes(c.ranges...))
			return err
		})
		if got := fmt.Sprint(addrs, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
