package harness

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/localcluster"
)

// innerEnd is the name of a slow line's interface on the host's side.
const innerEnd = "line"

// SlowDown puts a slow line between a running host and the cluster's bridge. Closing the line disconnects the host for good,
// so do that only when the cluster is about to be removed. Cut and Kill do not silence such a host.
//
//	host ── cable ── [ second bridge ] ── slow line ── the cluster's bridge
//
// The second bridge is in a namespace that only the line keeps alive, so nothing is left of it if this process is killed.
func SlowDown(host localcluster.Host) (*SlowLine, error) {
	cable, err := cableOf(host)
	if err != nil {
		return nil, fmt.Errorf("finding the cable of %s: %w", host.Name, err)
	}
	between, err := thread.NewNetwork()
	if err != nil {
		return nil, err
	}
	defer unix.Close(between)
	enter := func(f func() error) error { return thread.InNetwork(between, f) }
	outerEnd := fmt.Sprint("slow", cable.Attrs().Index)
	line, err := NewSlowLine(unix.IFF_TAP, outerEnd, innerEnd, enter)
	if err != nil {
		return nil, err
	}
	err = plugIn(cable.Attrs().MasterIndex, outerEnd)
	if err == nil {
		err = netlink.LinkSetNsFd(cable, between)
	}
	if err == nil {
		err = enter(func() error { return bridge(innerEnd, cable.Attrs().Name) })
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connecting %s to a slow line: %w", host.Name, err), line.Close())
	}
	return line, nil
}

// cableOf returns the end of a host's veth pair that is plugged into the cluster's bridge.
func cableOf(host localcluster.Host) (netlink.Link, error) {
	var uplink netlink.Link
	err := InNetNS(filepath.Join("/run/netns", host.NetNS), func() (err error) {
		uplink, err = netlink.LinkByName("eth0")
		return err
	})
	if err != nil {
		return nil, err
	}
	return netlink.LinkByIndex(uplink.Attrs().ParentIndex)
}

// bridge connects interfaces with a new bridge.
func bridge(names ...string) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "bridge0"
	link := &netlink.Bridge{LinkAttrs: attrs}
	if err := netlink.LinkAdd(link); err != nil {
		return err
	}
	for _, name := range names {
		if err := plugIn(link.Index, name); err != nil {
			return err
		}
	}
	return netlink.LinkSetUp(link)
}

func plugIn(bridgeIndex int, name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	if err := netlink.LinkSetMasterByIndex(link, bridgeIndex); err != nil {
		return err
	}
	return netlink.LinkSetUp(link)
}
