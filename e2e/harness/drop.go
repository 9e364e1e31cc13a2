package harness

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netns"
)

// dropTable holds the rules of Drop in a host's network namespace.
var dropTable = nftables.Table{Family: nftables.TableFamilyIPv4, Name: "faults"}

// A Direction is a hook and where the peer's address is in the IPv4 header there (RFC 791).
type Direction struct {
	name   string
	hook   *nftables.ChainHook
	offset uint32
}

// Directions of packets, as a host sees them.
var (
	Incoming = Direction{"input", nftables.ChainHookInput, 12}
	Outgoing = Direction{"output", nftables.ChainHookOutput, 16}
)

// Drop makes a namespace's kernel drop what comes from peers or goes to them, in silence.
func Drop(namespace string, peers []netip.Addr, directions ...Direction) error {
	return withNftables(namespace, func(conn *nftables.Conn) error {
		ours := conn.AddTable(&dropTable)
		for _, d := range directions {
			chain := conn.AddChain(&nftables.Chain{Name: d.name, Table: ours, Type: nftables.ChainTypeFilter,
				Hooknum: d.hook, Priority: nftables.ChainPriorityFilter})
			for _, peer := range peers {
				conn.AddRule(&nftables.Rule{Table: ours, Chain: chain, Exprs: []expr.Any{
					&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: d.offset, Len: 4},
					&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: peer.AsSlice()},
					&expr.Verdict{Kind: expr.VerdictDrop},
				}})
			}
		}
		return conn.Flush()
	})
}

// ClearDrops undoes Drop. A host without power has no namespace, and no rules.
func ClearDrops(namespace string) error {
	err := withNftables(namespace, func(conn *nftables.Conn) error {
		tables, err := conn.ListTablesOfFamily(dropTable.Family)
		if err != nil {
			return err
		}
		for _, t := range tables {
			if t.Name == dropTable.Name {
				conn.DelTable(t)
			}
		}
		return conn.Flush()
	})
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// withNftables calls f with a connection to the nftables of a network namespace.
func withNftables(namespace string, f func(*nftables.Conn) error) error {
	ns, err := netns.GetFromPath(filepath.Join("/run/netns", namespace))
	if err != nil {
		return err
	}
	defer func() { _ = ns.Close() }()
	conn, err := nftables.New(nftables.WithNetNSFd(int(ns)))
	if err != nil {
		return err
	}
	return f(conn)
}
