package network

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/internal/linux/firewall"
)

// Teardown removes pod links, the overlay, routes, rules, the nftables table and the record of addresses. With it, tests check
// that the package recognizes everything that it has made. Forwarding stays on. On real machines cli/reset cleans up.
func (n *Network) Teardown() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := errors.Join(
		n.links.removeAllBut(nil), n.overlay.remove(), n.peering.encryption.remove(),
		removeRoutes(n.node), removeRules(n.node), n.filter.remove())
	for _, f := range n.firewalls {
		err = errors.Join(err, n.node.enter(func() error { return firewall.Remove(f.traffic.Name) }))
	}
	if err != nil {
		return fmt.Errorf("network: tear down: %w", err)
	}
	for _, l := range n.leases {
		err = errors.Join(err, l.destroy())
	}
	return err
}

func (f *filter) remove() error {
	f.inherited.Store(false)
	return f.commit(func(c *nftables.Conn) error {
		c.AddTable(table)
		c.DelTable(table)
		return nil
	})
}

// destroy forgets all addresses.
func (l *leases) destroy() error {
	l.state = leaseFile{Pods: map[string]netip.Addr{}}
	if err := os.Remove(l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("network: remove the pod address file: %w", err)
	}
	return nil
}

func removeRules(n *node) error {
	var errs []error
	for _, family := range n.families() {
		have, err := listRules(n, family)
		errs = append(errs, err, deleteOurRules(n, have))
	}
	return errors.Join(errs...)
}

func removeRoutes(n *node) error {
	rs, err := listRoutes(n)
	if err == nil {
		_, err = rs.reconcile(func(netlink.Route) bool { return true }, nil)
	}
	return err
}
