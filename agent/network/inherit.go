package network

import (
	"errors"

	"github.com/google/nftables"
)

// TakeOver replaces the earlier agent's table, if Config.Inherit has kept it. After an error, Run completes the change.
func (n *Network) TakeOver() error {
	if !n.filter.inherited.Load() {
		return nil
	}
	err := n.filter.setLayout(func(*layout) { n.filter.inherited.Store(false) })
	return errors.Join(err, n.node.enter(func() error {
		_, err := n.ensureRouting()
		return err
	}))
}

// ensureFixed leaves the earlier agent's routes alone while its table serves, because the two belong together.
func ensureFixed(n *Network, rs routes) (changed bool, err error) {
	if n.filter.inherited.Load() {
		return false, nil
	}
	return rs.reconcile(isFixed, fixedRoutes(n.cfg, n.ServiceRanges(), n.PodRanges()))
}

// keepsInherited reports whether the earlier agent's table still serves. Another program may have deleted it.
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
