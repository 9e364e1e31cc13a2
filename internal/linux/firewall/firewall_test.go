package firewall_test

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/linux/firewall"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

var traffic = firewall.Traffic{
	Name: "test", Interface: "pod*", Sources: netip.MustParsePrefix("10.42.0.0/16"), Local: netip.MustParsePrefix("10.43.0.0/16"),
}

// machine routes between a pod and a host outside.
type machine struct {
	*nstest.NS
	pod *nstest.NS
}

func newMachine(t *testing.T, rules string) machine {
	t.Helper()
	t.Setenv("XTABLES_LOCKFILE", t.TempDir()+"/lock")
	m := machine{nstest.New(t), nstest.New(t)}
	outside := nstest.New(t)
	nstest.Join(t, m.NS, "pod0", netip.MustParsePrefix("10.42.0.1/24"), m.pod, "eth0", netip.MustParsePrefix("10.42.0.2/24"))
	nstest.Join(t, m.NS, "up0", netip.MustParsePrefix("192.0.2.1/24"), outside, "eth0", netip.MustParsePrefix("192.0.2.2/24"))
	m.pod.DefaultVia(t, netip.MustParseAddr("10.42.0.1"))
	outside.DefaultVia(t, netip.MustParseAddr("192.0.2.1"))
	m.Address(t, "lo", netip.MustParsePrefix("10.43.0.1/32"))
	m.Listen(t, ":80")
	outside.Listen(t, ":80")
	m.Shell(t, "echo 1 >/proc/sys/net/ipv4/ip_forward\n"+rules)
	return m
}

func (m machine) allow(t *testing.T, traffic firewall.Traffic, opened, blocked int) (report firewall.Report) {
	t.Helper()
	err := m.Do(func() (err error) {
		report, err = firewall.Allow(traffic)
		return err
	})
	if err != nil || len(report.Opened) != opened || len(report.Blocked) != blocked {
		t.Fatalf("got %+v, %v; want %d chains opened and %d blocked", report, err, opened, blocked)
	}
	return report
}

func (m machine) wantOpen(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, addr := range []string{"192.0.2.2:80", "10.43.0.1:80"} {
		c, err := m.pod.Dial(ctx, "tcp4", addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
	}
}

// ufw is the skeleton of ufw's chains, for the variant of iptables in $I.
const ufw = `
	$I -P INPUT DROP; $I -P FORWARD DROP; $I -N ufw-not-local; $I -N ufw-user-input; $I -N ufw-user-forward
	$I -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN; $I -A ufw-not-local -j DROP
	$I -A INPUT -i lo -j ACCEPT; $I -A INPUT -j ufw-not-local; $I -A INPUT -j ufw-user-input
	$I -A ufw-user-input -p tcp --dport 22 -j ACCEPT
	$I -A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; $I -A FORWARD -j ufw-user-forward`

func TestDropPolicyIsOpenedAndClosedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		rules, list, reload string
		opened              int
	}{
		"no firewall": {"iptables-nft -A FORWARD -s 198.51.100.0/24 -j DROP", "iptables-nft -S", "", 0},
		"Docker": {`iptables-nft -P FORWARD DROP; iptables-nft -N DOCKER-USER; iptables-nft -A DOCKER-USER -j RETURN
			iptables-nft -A FORWARD -j DOCKER-USER; iptables-nft -A FORWARD -i docker0 -j ACCEPT`,
			"iptables-nft -S", `saved=$(iptables-nft-save); echo "$saved" | iptables-nft-restore`, 1},
		"ufw": {"I=iptables-nft" + ufw, "iptables-nft -S", "", 2},
		"nftables": {`nft 'table inet filter { chain input { type filter hook input priority 0; policy drop; ct original ip saddr 192.0.2.7 accept; };
			chain forward { type filter hook forward priority 0; policy drop; meta nfproto ipv6 drop; }; }'`,
			"nft list ruleset", `saved=$(nft list ruleset); nft flush ruleset; echo "$saved" | nft -f -`, 2},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, c.rules)
			before := m.Shell(t, c.list)
			m.allow(t, traffic, c.opened, 0)
			m.wantOpen(t)
			m.Shell(t, c.list+"\n"+c.reload)
			m.allow(t, traffic, 0, 0)
			m.wantOpen(t)
			if err := m.Do(func() error { return firewall.Remove(traffic.Name) }); err != nil {
				t.Fatal(err)
			}
			if after := m.Shell(t, c.list); after != before {
				t.Errorf("before:\n%s\nafter Remove:\n%s", before, after)
			}
		})
	}
}

func TestAdministratorsRulesComeFirst(t *testing.T) {
	m := newMachine(t, "iptables-nft -P FORWARD DROP")
	bridge := firewall.Traffic{Name: "test 2", Interface: "br0", Sources: netip.MustParsePrefix("10.89.0.0/24")}
	m.allow(t, traffic, 1, 0)
	m.Shell(t, "iptables-nft -A FORWARD -d 198.51.100.0/24 -j DROP")
	m.allow(t, traffic, 1, 0)
	m.allow(t, bridge, 1, 0)
	m.allow(t, traffic, 0, 0) // two users of one chain do not fight for its end
	rules := m.Shell(t, "iptables-nft -S FORWARD")
	if strings.Index(rules, "-j DROP") > strings.Index(rules, "-j ACCEPT") || strings.Count(rules, "-j ACCEPT") != 6 || !strings.Contains(rules, "-i br0 ") {
		t.Errorf("got:\n%s", rules)
	}
}

func TestCommandIsNamedWhereAnAdministratorDecides(t *testing.T) {
	// effect is what the command does, for programs that the tests do not have. Otherwise the command itself is run.
	for name, c := range map[string]struct{ rules, command, effect string }{
		"final reject": {rules: "iptables-nft -A INPUT -j REJECT; iptables-nft -A FORWARD -j REJECT", command: "iptables -I"},
		"final drop": {rules: `nft 'table inet own { chain i { type filter hook input priority 0; counter drop; };
			chain f { type filter hook forward priority 0; policy drop; counter drop; }; }'`, command: "nft insert rule inet own"},
		"firewalld": {`nft 'table inet firewalld { chain trusted { accept; }; chain public { tcp dport 22 accept; reject; }; chain zones { goto public; };
			chain filter_INPUT { type filter hook input priority 10; jump zones; reject; };
			chain filter_FORWARD { type filter hook forward priority 10; ct state established accept; jump zones; reject; }; }'`,
			"firewall-cmd --permanent --zone=trusted --add-source=10.42.0.0/16", "nft insert rule inet firewalld zones ip saddr 10.42.0.0/16 goto trusted"},
		"legacy": {rules: "iptables-legacy -P FORWARD DROP; iptables-legacy -A INPUT -m comment --comment last -j REJECT", command: "iptables-legacy -I"},
		"legacy ufw": {"I=iptables-legacy" + ufw, "ufw ",
			"iptables-legacy -A ufw-user-input -s 10.0.0.0/9 -j ACCEPT; iptables-legacy -A ufw-user-forward -i pod+ -j ACCEPT"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := os.Stat("/proc/net/ip_tables_names"); err != nil && strings.HasPrefix(name, "legacy") {
				testkit.NotApplicable(t, "the kernel has not loaded ip_tables")
			}
			m := newMachine(t, c.rules)
			for _, b := range m.allow(t, traffic, 0, 2).Blocked {
				if !strings.HasPrefix(b.Command, c.command) {
					t.Fatalf("%s: got %q, want %q...", b.Chain, b.Command, c.command)
				}
				if c.effect == "" {
					m.Shell(t, strings.ReplaceAll(b.Command, "iptables ", "iptables-nft "))
				}
			}
			m.Shell(t, c.effect)
			m.wantOpen(t)
			m.allow(t, traffic, strings.Count(c.rules, "policy drop"), 0)
		})
	}
}

func TestIncompleteTrafficIsRefused(t *testing.T) {
	for _, bad := range []firewall.Traffic{
		{Interface: "br0", Sources: traffic.Sources}, {Name: "a", Interface: "*", Sources: traffic.Sources}, {Name: "a", Interface: "br0"},
	} {
		if nstest.New(t).Do(func() error {
			_, err := firewall.Allow(bad)
			return err
		}) == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}

func TestIPv6HasItsOwnRules(t *testing.T) {
	ipv6 := firewall.Traffic{
		Name: "test6", Interface: "pod*", Sources: netip.MustParsePrefix("fd00:42::/48"), Local: netip.MustParsePrefix("fd00:43::/112"), Mark: 1,
	}
	for command, rules := range map[string]string{
		"ip6tables -I":        "ip6tables-nft -A FORWARD -s fd00:41::/48 -j ACCEPT; ip6tables-nft -A FORWARD -j REJECT",
		"ip6tables-legacy -I": "I=ip6tables-legacy; $I -N last; $I -A last -j DROP; $I -A INPUT -p tcp -j ACCEPT; $I -A INPUT -g last",
		"ip6 saddr":           "nft 'table inet own { chain i { type filter hook input priority 0; ip saddr 10.0.0.0/8 accept; drop; }; }'",
	} {
		t.Run(command, func(t *testing.T) {
			if _, err := os.Stat("/proc/net/ip6_tables_names"); err != nil && strings.Contains(command, "legacy") {
				testkit.NotApplicable(t, "the kernel has not loaded ip6_tables")
			}
			m := newMachine(t, rules)
			m.allow(t, traffic, 0, 0)
			got := m.allow(t, ipv6, 0, 1).Blocked[0].Command
			if !strings.Contains(got, command) {
				t.Fatalf("got %q", got)
			}
			m.Shell(t, strings.ReplaceAll(got, "ip6tables ", "ip6tables-nft "))
			m.allow(t, ipv6, 0, 0)
		})
	}
	m := newMachine(t, "nft 'table inet own { chain i { type filter hook input priority 0; policy drop; }; }'; ip6tables-nft -P FORWARD DROP")
	m.allow(t, traffic, 1, 0)
	m.allow(t, ipv6, 2, 0)
	m.allow(t, traffic, 0, 0)
	if err := m.Do(func() error { return firewall.Remove(ipv6.Name) }); err != nil {
		t.Fatal(err)
	}
	if left := m.Shell(t, "nft list ruleset"); strings.Contains(left, "test6") || !strings.Contains(left, "holt test:") {
		t.Errorf("after Remove:\n%s", left)
	}
}
