package network_test

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/internal/testkit"
)

// dump returns all that Run restores, as sorted lines. A listing may fail while its subject is missing.
func dump(t *testing.T, n *node) []string {
	t.Helper()
	out := n.Shell(t, `set +e; ip rule; ip -4 route show table all; ip -4 neigh show nud permanent; nft list ruleset
		cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/up0/forwarding`)
	return slices.Sorted(strings.Lines(strings.ReplaceAll(out, "linkdown ", "")))
}

func TestWhatOthersRemoveIsRestored(t *testing.T) {
	t.Parallel()
	n := oneNode(t)
	n.setup(t)
	pod, addr := n.pod(t, "one")
	serveAddress(t, pod, ":8080")
	testkit.Must(t, n.net.SetPeers([]network.Peer{
		{Node: "direct", NodeIPs: addrs("192.0.2.9"), PodCIDRs: prefixes("10.42.9.0/24")},
		{Node: "overlaid", NodeIPs: addrs("192.0.2.8"), PodCIDRs: prefixes("10.42.8.0/24"), Overlay: network.OverlayAlways},
	}))
	listener := netip.MustParseAddrPort("127.0.0.72:4000")
	testkit.Must(t, n.net.SetListeners(listener, listener))
	testkit.Must(t, n.net.Intercept(unix.IPPROTO_TCP, []netip.AddrPort{netip.MustParseAddrPort("10.43.0.1:443")}, nil))
	want := dump(t, n)
	stop := n.run(t)
	restored := func(fault string) {
		t.Helper()
		n.Shell(t, fault)
		await(t, "all is back after "+fault, func() bool { return slices.Equal(want, dump(t, n)) })
	}
	// Each of these is one change, and so one line of the log.
	single := []string{
		"nft flush ruleset",
		"nft flush chain inet holt prerouting",
		"nft flush set inet holt proxied",
		"nft add table inet holt '{ flags dormant; }'",
		"nft add table inet other; nft delete table inet other; ip rule del pref 98",
		"ip rule del pref 99",
		"ip route del local default table 7200",
		"ip route del " + addr.String(),
		"echo 0 >/proc/sys/net/ipv4/conf/up0/forwarding",
	}
	for i, fault := range single {
		restored(fault)
		await(t, "the repair is logged", func() bool { return n.log.count("the configuration was restored") > i })
	}
	stop()
	got := n.log.count("the configuration was restored")
	tables := n.log.count("nftables table")
	if got != len(single) || tables != 4 {
		t.Errorf("%d repairs are logged, %d of the table; want %d and 4", got, tables, len(single))
	}
	n.run(t)
	restored("echo 0 >/proc/sys/net/ipv4/ip_forward")
	restored("ip link del vx-holt")
	restored("ip link set up0 down; ip link set up0 up")
	restored("ip addr del 192.0.2.1/24 dev up0; ip addr add 192.0.2.1/24 dev up0") // a new DHCP lease
	wantAnswer(t, n.NS, addr.String()+":8080", "192.0.2.1")
}

// Administrators save the whole ruleset and load it at boot. If our table broke that, the machine had no firewall.
func TestSavedRulesetLoads(t *testing.T) {
	n := oneNode(t)
	n.setup(t)
	listener := netip.MustParseAddrPort("127.0.0.72:4000")
	testkit.Must(t, n.net.SetListeners(listener, listener))
	testkit.Must(t, n.net.Intercept(unix.IPPROTO_UDP, []netip.AddrPort{netip.MustParseAddrPort("10.43.0.10:53")}, nil))
	out := n.Shell(t, `saved=$(nft list ruleset); nft flush ruleset; echo "$saved" | nft -f -; nft list ruleset`)
	if !strings.Contains(out, "10.43.0.10 . udp . 53") {
		t.Errorf("the loaded ruleset lacks the element:\n%s", out)
	}
}

func TestLargeSetIsRestored(t *testing.T) {
	t.Parallel()
	n := oneNode(t)
	n.setup(t)
	var all []netip.AddrPort
	for i := range 12000 { // more than a netlink attribute and the default socket buffer hold
		all = append(all, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 43, byte(i >> 8), byte(i)}), 80))
	}
	testkit.Must(t, n.net.Intercept(unix.IPPROTO_TCP, all, nil))
	n.Shell(t, "nft flush ruleset")
	if n.net.Intercept(unix.IPPROTO_TCP, nil, all[:1]) == nil {
		t.Error("a change of a missing table succeeded")
	}
	n.run(t)
	await(t, "the table is restored", func() bool { return n.log.count("nftables table") > 0 })
	testkit.Must(t, n.net.Intercept(unix.IPPROTO_TCP, nil, all[:len(all)-3])) // fails if an element is missing
	await(t, "three elements are left", func() bool { return strings.Count(n.Shell(t, "nft list set inet holt proxied"), "tcp . 80") == 3 })
}

func TestEarlierReleaseIsTakenOver(t *testing.T) {
	fresh := oneNode(t)
	n := oneNode(t)
	const administrator = "ip route add 198.51.100.0/24 via 192.0.2.9 table 100; ip rule add pref 100 from 192.0.2.7 lookup 100\n"
	fresh.Shell(t, administrator)
	n.Shell(t, administrator+`ip rule add pref 100 fwmark 1 lookup 100 protocol 72
		ip route add local default dev lo table 100 proto 72
		ip route add local 10.43.0.0/16 dev lo src 192.0.2.1 proto 72
		nft 'add table inet holt; add chain inet holt prerouting { type filter hook prerouting priority mangle; }'
		nft add rule inet holt prerouting socket transparent 1 meta mark set 1`)
	fresh.setup(t)
	n.setup(t)
	got := dump(t, n)
	if diff := cmp.Diff(dump(t, fresh), got); diff != "" {
		t.Errorf("(-a new node +the node taken over):\n%s", diff)
	}
	for _, once := range []string{"fwmark 0x1", "lookup 100", "table 100"} {
		if strings.Count(strings.Join(got, ""), once) != 1 {
			t.Errorf("want %q once in:\n%s", once, got)
		}
	}
}

func TestRoutingTableOfAnotherProgramIsRefused(t *testing.T) {
	n := oneNode(t)
	n.Shell(t, "ip route add default via 192.0.2.9 table 7200")
	before := state(t, n.NS)
	err := n.Do(func() error {
		_, err := network.Setup(t.Context(), n.cfg, slog.New(slog.DiscardHandler))
		return err
	})
	if diff := cmp.Diff(before, state(t, n.NS)); diff != "" || !strings.Contains(fmt.Sprint(err), "table 7200") {
		t.Errorf("got %v, and these changes:\n%s", err, diff)
	}
}

// These are the rules and the sysctl of wg-quick for a full tunnel.
func TestMarkedPacketsStayLocalBesideATunnel(t *testing.T) {
	t.Parallel()
	n := oneNode(t)
	n.setup(t)
	_, addr := n.pod(t, "client")
	n.run(t)
	n.Shell(t, `ip rule add not fwmark 51820 table 51820; ip rule add table main suppress_prefixlength 0
		cd /proc/sys/net/ipv4/conf/all; echo 1 >src_valid_mark; echo 1 >rp_filter`)
	await(t, "an answer to a transparent socket is delivered", func() bool {
		return strings.HasPrefix(n.Shell(t, fmt.Sprintf("ip route get %s from 192.0.2.9 iif up0 mark 0x1000 || true", addr)), "local")
	})
	await(t, "the former rules are gone", func() bool { return strings.Count(n.Shell(t, "ip rule"), "\n") == 3+2+4 })
}

func TestFirewallThatStartsLater(t *testing.T) {
	t.Parallel()
	n := oneNode(t)
	var events lines
	n.cfg.Warn = func(reason, message string) { fmt.Fprintln(&events, reason, message) }
	n.setup(t)
	client, clientAddr := n.pod(t, "client")
	server, serverAddr := n.pod(t, "server")
	serveAddress(t, server, ":8080")
	stop := n.run(t)
	n.Shell(t, "nft 'add table inet strict; add chain inet strict in { type filter hook input priority 0; }; add rule inet strict in drop'")
	await(t, "the Node has an event", func() bool { return events.count("nft insert rule inet strict in") > 0 })
	n.Shell(t, "iptables-nft -P FORWARD DROP")
	await(t, "the chain is opened", func() bool { return n.log.count("added rules") > 0 })
	wantAnswer(t, client, serverAddr.String()+":8080", clientAddr.String())
	stop()
	if got := events.count("FirewallBlocksPods"); got != 1 {
		t.Errorf("%d events, want 1", got)
	}
	testkit.Must(t, n.net.Teardown())
	if rules := n.Shell(t, "iptables-nft -S"); strings.Contains(rules, "holt") {
		t.Errorf("after Teardown:\n%s", rules)
	}
}

func TestAFailedRepairIsReportedUntilItWorks(t *testing.T) {
	t.Parallel()
	n := oneNode(t)
	n.setup(t)
	n.run(t)
	n.Shell(t, "ip addr del 192.0.2.1/24 dev up0")
	await(t, "the failure is reported", func() bool { return n.net.Failure() != nil })
	n.Shell(t, "ip addr add 192.0.2.1/24 dev up0")
	await(t, "the failure is over", func() bool { return n.net.Failure() == nil })
}
