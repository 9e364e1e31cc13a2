package localcluster

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/firewall"
)

const (
	forwardFile = "/proc/sys/net/ipv4/ip_forward"
	tablePrefix = "holt_"
	ipv6Suffix  = " IPv6" // appended to the name of the firewall rules for IPv6
	// forwardMark is an empty chain that marks a cluster's table if ip_forward was off before local clusters turned it on.
	// Removing the last marked cluster turns it off again. The mark is kept in the kernel instead of a file, so it covers
	// clusters in all root directories and disappears on reboot, together with the setting itself.
	forwardMark = "restore_ip_forward"
)

// setForwarding lets the hosts reach whatever the machine can reach, using the machine's address, unless the cluster is
// offline. The caller must hold the machine lock. After an error, it must also call unsetForwarding, because the table may
// exist.
func (l lan) setForwarding() error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("opening nftables: %w", err)
	}
	marked, err := markedTables(conn)
	if err != nil {
		return err
	}
	on, err := forwarding()
	if err != nil {
		return err
	}
	// These calls only queue the changes. Flush sends them and reports any error.
	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: tablePrefix + l.cluster})
	chain := conn.AddChain(&nftables.Chain{
		Name: "postrouting", Table: table, Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource,
	})
	conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: masquerade(l.subnet, l.bridge)})
	if l.offline {
		dropLeaving(conn, table, l.bridge)
	}
	if !on || len(marked) > 0 {
		conn.AddChain(&nftables.Chain{Name: forwardMark, Table: table})
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("creating the nftables table %s: %w", table.Name, err)
	}
	if on {
		return nil
	}
	return writeForwarding("1")
}

// openFirewall lets the bridge's traffic through chains that drop by default, as Docker's does. The cluster may work
// anyway, so a failure is only a warning.
func (l lan) openFirewall(log *slog.Logger) {
	if l.offline { // the warning would be about the cluster's own chain
		log = slog.New(slog.DiscardHandler)
	}
	allow(firewall.Traffic{Name: l.bridge, Interface: l.bridge, Sources: l.subnet}, log)
	if l.ipv6 { // some machines pass bridged frames through their firewall
		allow(firewall.Traffic{Name: l.bridge + ipv6Suffix, Interface: l.bridge, Sources: netip.PrefixFrom(toIPv6(l.subnet.Addr()), 64)}, log)
	}
}

// allow opens the machine's firewall for the traffic. It only warns about failures, because the firewall may let the
// traffic through anyway.
func allow(traffic firewall.Traffic, log *slog.Logger) {
	// The report is valid even after an error.
	report, err := firewall.Allow(traffic)
	if err != nil {
		log.Warn("could not check the machine's firewall", "error", err)
	}
	for _, b := range report.Blocked {
		log.Warn("a firewall blocks the hosts' access to registries; run this command to allow it", "chain", b.Chain, "command", b.Command)
	}
}

// unsetForwarding undoes setForwarding and openFirewall, also in part. The machine's lock must be held.
func (l lan) unsetForwarding() error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("opening nftables: %w", err)
	}
	marked, err := markedTables(conn)
	if err != nil {
		return err
	}
	name := tablePrefix + l.cluster
	tables, err := conn.ListTablesOfFamily(nftables.TableFamilyIPv4)
	if err != nil {
		return fmt.Errorf("listing nftables tables: %w", err)
	}
	if len(marked) == 1 && marked[0] == name {
		// Turn forwarding off before removing the mark, so that the next attempt still finds the mark if this one is
		// killed.
		if err := writeForwarding("0"); err != nil {
			return err
		}
	}
	for _, t := range tables {
		if t.Name == name {
			conn.DelTable(t)
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("removing the nftables table %s: %w", name, err)
	}
	// The rules of each IP family are removed even if those of the other cannot be.
	return errors.Join(firewall.Remove(l.bridge), firewall.Remove(l.bridge+ipv6Suffix))
}

func markedTables(conn *nftables.Conn) ([]string, error) {
	chains, err := conn.ListChainsOfTableFamily(nftables.TableFamilyIPv4)
	if err != nil {
		return nil, fmt.Errorf("listing nftables chains: %w", err)
	}
	var marked []string
	for _, c := range chains {
		if c.Name == forwardMark && strings.HasPrefix(c.Table.Name, tablePrefix) {
			marked = append(marked, c.Table.Name)
		}
	}
	return marked, nil
}

// masquerade builds the rule "oifname != BRIDGE ip saddr SUBNET ip daddr != SUBNET masquerade". On a machine that passes
// bridged frames through nftables, pod traffic between hosts also reaches this rule, and must keep its source address.
func masquerade(subnet netip.Prefix, bridge string) []expr.Any {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, bridge)
	network := subnet.Masked().Addr().AsSlice()
	mask := binaryutil.BigEndian.PutUint32(^uint32(0) << (32 - subnet.Bits()))
	match := func(offset uint32, op expr.CmpOp) []expr.Any {
		return []expr.Any{
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4},
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: mask, Xor: make([]byte, 4)},
			&expr.Cmp{Op: op, Register: 1, Data: network},
		}
	}
	const ( // offsets in the IPv4 header (RFC 791)
		sourceOffset      = 12
		destinationOffset = 16
	)
	outside := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: name},
	}
	return slices.Concat(outside, match(sourceOffset, expr.CmpOpEq), match(destinationOffset, expr.CmpOpNeq),
		[]expr.Any{&expr.Masq{}})
}

func forwarding() (bool, error) {
	b, err := os.ReadFile(forwardFile)
	if err != nil {
		return false, err
	}
	return strings.TrimSpace(string(b)) != "0", nil
}

func writeForwarding(value string) error {
	if err := os.WriteFile(forwardFile, []byte(value), 0); err != nil {
		return fmt.Errorf("setting IP forwarding: %w", err)
	}
	return nil
}
