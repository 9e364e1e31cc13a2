package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// socketBuffer bounds a transaction, which must be sent in one piece, and the kernel's answers, which all arrive before the
	// first is read. Each rule gets an echo and an acknowledgement, about 1.3 KB together. Only the bytes in use take memory.
	socketBuffer   = 512 << 20
	netlinkTimeout = time.Minute
	// passesAfterChange is two, because the kernel raises its generation a moment before a transaction is visible.
	passesAfterChange = 2
)

// Transact sends what build queues as one nftables transaction, in the node's namespace. The transaction counts as the
// agent's own, so it causes no comparison of any table unless it fails.
func (n *Network) Transact(build func(*nftables.Conn) error) error { return n.tables.transact(build) }

// KeepTable registers an nftables table for Run to repair. ensure must compare the table with the kernel's, and rewrite
// it with Transact if it differs. Run calls it without holding a lock: after another program's transaction, after a
// failed Transact, and again after ensure itself has failed.
func (n *Network) KeepTable(name string, ensure func(read *nftables.Conn) (restored bool, err error)) {
	n.tables.mu.Lock()
	defer n.tables.mu.Unlock()
	n.tables.kept = append(n.tables.kept, &keptTable{name: name, ensure: ensure})
}

// tables runs the agent's nftables transactions, and detects those of other programs.
type tables struct {
	node *node
	wake func()

	mu         sync.Mutex // one transaction at a time; guards what follows
	kept       []*keptTable
	generation uint32 // the kernel's count of transactions at the last check, or zero
	passes     int    // how many passes of Run have yet to compare the tables
	failing    bool   // the last transaction failed
}

type keptTable struct {
	name   string
	ensure func(*nftables.Conn) (bool, error)
	failed bool // only Run uses it
}

// conn returns a connection that opens a socket for each request, so a failed request leaves no answers behind.
func (t *tables) conn() (*nftables.Conn, error) {
	return nftables.New(nftables.WithNetNSFd(int(t.node.ns)), nftables.WithSockOptions(func(c *netlink.Conn) error {
		if err := c.SetWriteBuffer(socketBuffer); err != nil {
			return errors.Join(err, c.Close())
		}
		if err := c.SetReadBuffer(socketBuffer); err != nil {
			return errors.Join(err, c.Close())
		}
		if err := c.SetDeadline(time.Now().Add(netlinkTimeout)); err != nil {
			return errors.Join(err, c.Close())
		}
		return nil
	}))
}

// transact sends the changes that build queues as one transaction. If any step fails, it returns the error and schedules a
// comparison of the tables. So does checkGeneration if it cannot read the kernel's generation, but the transaction still
// goes ahead.
func (t *tables) transact(build func(*nftables.Conn) error) error {
	c, err := t.conn()
	if err == nil {
		err = build(c)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.checkGeneration(0)
		err = c.Flush()
		t.checkGeneration(1) // a transaction without effect does not raise the generation
	}
	if err != nil {
		t.passes = max(t.passes, 1)
		if !t.failing { // a repair that keeps failing waits for resyncInterval
			t.wake()
		}
	}
	t.failing = err != nil
	return err
}

// checkGeneration schedules a comparison of the tables if the kernel has counted more transactions than the agent's own
// since the last check, or if the count cannot be read. The caller holds t.mu.
func (t *tables) checkGeneration(own uint32) {
	now, err := kernelGeneration(t.node.netfilter)
	changedByOthers := t.generation != 0 && now-t.generation > own
	if err != nil || changedByOthers {
		t.passes = passesAfterChange
	}
	t.generation = now
}

// ensure restores the registered tables, and returns the names of those that differed. foreign reports that another program
// may have changed a table, which is also assumed if the kernel's generation cannot be read. A table that fails does not
// stop the others, and is tried again by the next call.
func (t *tables) ensure() (restored []string, foreign bool, err error) {
	read, err := t.conn()
	if err != nil {
		return nil, false, err
	}
	t.mu.Lock()
	t.checkGeneration(0)
	kept := t.kept
	foreign = t.passes > 0
	t.passes = max(t.passes-1, 0)
	t.mu.Unlock()
	for _, k := range kept {
		if !foreign && !k.failed {
			continue
		}
		written, tableErr := k.ensure(read)
		if written && tableErr == nil {
			restored = append(restored, "nftables table "+k.name)
		}
		k.failed = tableErr != nil
		err = errors.Join(err, tableErr)
	}
	return restored, foreign, err
}

// kernelGeneration returns a number that every nftables transaction in the namespace raises by one. It is never zero.
func kernelGeneration(conn *netlink.Conn) (uint32, error) {
	const header = 4 // struct nfgenmsg
	answers, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
		Data:   make([]byte, header),
	})
	if err != nil {
		return 0, fmt.Errorf("read the nftables generation: %w", err)
	}
	for _, m := range answers {
		attributes, _ := netlink.UnmarshalAttributes(m.Data[min(header, len(m.Data)):]) // reported below
		for _, a := range attributes {
			if a.Type == unix.NFTA_GEN_ID && len(a.Data) == 4 {
				return binary.BigEndian.Uint32(a.Data), nil
			}
		}
	}
	return 0, errors.New("the kernel's reply contains no nftables generation")
}
