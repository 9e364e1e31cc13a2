package netdump

import (
	"errors"

	"github.com/vishvananda/netlink"
)

// maxAttempts limits the retries on a machine whose network changes constantly.
const maxAttempts = 16

// Complete calls dump until it is not interrupted. It returns a complete list or an error.
func Complete[T any](dump func() ([]T, error)) ([]T, error) {
	for i := 1; ; i++ {
		list, err := dump()
		if i == maxAttempts || !errors.Is(err, netlink.ErrDumpInterrupted) {
			return list, err
		}
	}
}

// Links lists the links of the calling thread's network namespace.
func Links() ([]netlink.Link, error) { return Complete(netlink.LinkList) }

// Addresses lists the addresses of a family on all links.
func Addresses(family int) ([]netlink.Addr, error) {
	return Complete(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family) })
}

// Routes lists the routes of a family in all tables.
func Routes(family int) ([]netlink.Route, error) {
	return Complete(func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(family, &netlink.Route{}, netlink.RT_FILTER_TABLE)
	})
}

// Rules lists the routing rules of a family.
func Rules(family int) ([]netlink.Rule, error) {
	return Complete(func() ([]netlink.Rule, error) { return netlink.RuleList(family) })
}
