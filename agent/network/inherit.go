package network

import (
	"errors"

	"github.com/google/nftables"
)

// TakeOver replaces the previous agent's table, if Config.Inherit has kept it. If it fails, Run completes the change
// later.
func (n *Network) TakeOver() error {
	if !n.filter.inherited.Load() {
		return nil
	}
	tableErr := n.filter.setLayout(func(*layout) { n.filter.inherited.Store(false) })
	// The routes were inherited along with the table. Write them even if the table failed.
	routingErr := n.node.enter(func() error {
		_, err := n.ensureRouting()
		return err
	})
	return errors.Join(tableErr, routingErr)
}

// ensureFixed installs fixedRoutes. While the previous agent's table is in use it leaves that agent's routes alone,
// because the two belong together.
func ensureFixed(n *Network, rs routes) (changed bool, err error) {
	if n.filter.inherited.Load() {
		return false, nil
	}
	return rs.reconcile(isFixed, fixedRoutes(n.cfg, n.ServiceRanges(), n.PodRanges(), n.peering.encryption.inUse.Load()))
}

// keepsInherited reports whether the previous agent's table is still in use. Another program may have deleted it.
func (f *filter) keepsInherited(read *nftables.Conn) bool {
	if f.inherited.Load() && !isActive(read) {
		f.inherited.Store(false)
	}
	return f.inherited.Load()
}

func isActive(read *nftables.Conn) bool {
	t, err := read.ListTableOfFamily(tableName, table.Family)
	return err == nil && t.Flags == 0 // dormant is a flag
}
