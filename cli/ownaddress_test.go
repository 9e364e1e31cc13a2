package cli

import (
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// certifiedFolder returns the data folder of an agent that had the address.
func certifiedFolder(t *testing.T, address netip.Addr) string {
	t.Helper()
	authority, err := pki.NewAuthority(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	id := pki.Identity{AuthorityPEM: authority.CertPEM}
	id.Pair, err = authority.Issue(pki.Subject{User: "system:node:a", IPs: []net.IP{address.AsSlice()}}, time.Now())
	if err == nil {
		err = id.Save(filepath.Join(dir, identityDir))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAMachineMovesOnlyToALastingAddressOfItsUplink(t *testing.T) {
	const (
		ipv4 = "10.1.0.5"
		ipv6 = "fd00:1::5"
	)
	const (
		via4 = "; ip route add default via 10.2.0.1 dev up0 onlink"
		via6 = "; ip route add default via fe80::1 dev up0"
	)
	for name, test := range map[string]struct{ before, script, want string }{
		"a new lease":           {ipv4, "ip address add 10.2.0.5/24 dev up0 valid_lft 600 preferred_lft 600" + via4, "10.2.0.5"},
		"a second address":      {ipv4, "ip address add 10.2.0.5/24 dev up0; ip address add 10.1.0.5/24 dev up0" + via4, ipv4},
		"no DHCP server":        {ipv4, "ip address add 169.254.7.7/16 dev up0; ip route add default dev up0", ""},
		"only the virtual IP":   {ipv4, "ip address add 10.2.0.10/32 dev up0 valid_lft 3 preferred_lft 3" + via4, ""},
		"only a container link": {ipv4, "ip address add 172.17.0.1/16 dev other" + via4, ""},
		"a new prefix":          {ipv6, "ip address add fd00:2::5/64 dev up0 nodad" + via6, "fd00:2::5"},
		"a tentative prefix":    {ipv6, "ip address add fd7a::5/128 dev other nodad; ip address add fd00:2::5/64 dev up0" + via6, "fd00:2::5"},
		"no prefix":             {ipv6, "ip address add fe80::5/64 dev up0 nodad" + via6, ""},
		"only a tunnel":         {ipv6, "ip address add fd7a::5/128 dev other nodad" + via6, ""},
		"a deprecated address":  {ipv6, "ip address add fd00:2::5/64 dev up0 nodad preferred_lft 0" + via6, ""},
		"duplicate detection":   {ipv6, "ip address add fd00:2::5/64 dev up0 nodad; ip address add fd00:1::5/64 dev up0" + via6, ipv6},
	} {
		t.Run(name, func(t *testing.T) {
			machine := nstest.New(t)
			dir := certifiedFolder(t, netip.MustParseAddr(test.before))
			machine.Shell(t, "ip link add up0 up type veth peer name other; ip link set other up; "+test.script)
			var got netip.Addr
			err := machine.Do(func() (err error) {
				got, _, err = new(nodeFlags).addresses("--node-ip", dir, netip.Addr{})
				return err
			})
			if test.want != "" && (err != nil || got.String() != test.want) {
				t.Errorf("got %s, %v; want %s", got, err, test.want)
			}
			if test.want == "" && (err == nil || !strings.Contains(err.Error(), "does not have the address "+test.before)) {
				t.Errorf("got %s, %v; want no address", got, err)
			}
		})
	}
}
