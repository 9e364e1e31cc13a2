//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/netdump"
	"github.com/holt-project/holt/internal/linux/sysmon"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/upgrade"
)

const (
	// addressInterval is how often a server or an agent checks that the machine still has its address.
	addressInterval = 2 * time.Second
	// tentativeWait bounds the wait for IPv6's duplicate address detection, which takes up to 2 s by default.
	tentativeWait = 5 * time.Second
	// shortLifetime is above the lifetime of the virtual IP and below that of a lease, in seconds.
	shortLifetime = 10
)

// machineLacks reports whether no socket can have the address.
func machineLacks(address netip.Addr) bool {
	if canBind(address) {
		return false
	}
	awaitTentative(func(a netlink.Addr) bool { return a.IP.Equal(address.AsSlice()) })
	return !canBind(address)
}

func canBind(address netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, 0)))
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return !errors.Is(err, unix.EADDRNOTAVAIL)
}

// awaitTentative waits while the kernel checks a matching IPv6 address for duplicates. Until then no socket can use it.
func awaitTentative(matches func(netlink.Addr) bool) {
	tentative := func(a netlink.Addr) bool {
		return matches(a) && a.Flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == unix.IFA_F_TENTATIVE
	}
	for began := time.Now(); machineHas(tentative) && time.Since(began) < tentativeWait; {
		time.Sleep(tentativeWait / 100)
	}
}

func machineHas(matches func(netlink.Addr) bool) bool {
	all, _ := netdump.Addresses(netlink.FAMILY_ALL) // a partial list only delays a move until the next attempt
	return slices.ContainsFunc(all, matches)
}

// successor returns the address that the machine has in place of a lost address, or the zero value. It is the source of the
// default route, if that is a lasting address of the route's link. Without such an address the kernel falls back on a
// link-local address, the virtual IP, or the address of a tunnel, and the node would stay there.
func successor(lost netip.Addr) netip.Addr {
	routes, err := netlink.RouteGet(outside.For(lost).AsSlice())
	if err != nil || len(routes) == 0 {
		return netip.Addr{}
	}
	lasting := func(a netlink.Addr) bool {
		return a.LinkIndex == routes[0].LinkIndex && a.IP.IsGlobalUnicast() && uint32(a.PreferedLft) > shortLifetime
	}
	awaitTentative(lasting)
	next := defaultAddress(lost)
	if next == lost || !machineHas(func(a netlink.Addr) bool { return a.IP.Equal(next.AsSlice()) && lasting(a) }) {
		return netip.Addr{}
	}
	return next
}

// certifiedAddress returns the address in the data folder's certificate, or the zero value.
func certifiedAddress(dataDir string) netip.Addr {
	id, _ := pki.LoadIdentity(filepath.Join(dataDir, identityDir)) // the server or the agent reports a damaged file
	return join.Address(id)
}

// ownAddress is the address of a server or an agent.
type ownAddress struct {
	netip.Addr
	// flag names it. given says that the flag was set; otherwise the address follows the default route.
	flag  string
	given bool
}

// runAt runs work, and ends it with an error when the machine has exchanged the address for another. The next start then
// takes the new one. work goes on if a start would find no better address: the loss may be a cable that is put back.
func (n *nodeFlags) runAt(ctx context.Context, flag, dataDir string, address netip.Addr, upgrades *upgrade.Process,
	work func(context.Context) error) error {
	sysmon.Calm(250 * time.Microsecond) // about one sync of a fast disk
	a := ownAddress{address, flag, n.address != ""}
	if certifiedAddress(dataDir).IsValid() && dualstack.IsHost(a.Addr) && machineLacks(a.Addr) { // before the certificate follows
		return a.missing()
	}
	watching, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var changed error
	wg.Go(func() {
		defer stop()
		changed = a.watch(watching)
	})
	err := upgrades.Run(watching, work)
	stop()
	wg.Wait()
	return errors.Join(err, changed)
}

func (a ownAddress) missing() error {
	if !a.given {
		return fmt.Errorf("this machine does not have the address %s, and has no other with a default route: check its network", a.Addr)
	}
	return fmt.Errorf("this machine does not have the address %s: correct %s, or leave it out to follow the default route, "+
		"and start again; the data folder moves to the new address", a.Addr, a.flag)
}

func (a ownAddress) watch(ctx context.Context) error {
	tick := time.NewTicker(addressInterval)
	defer tick.Stop()
	for warned := false; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		lost := machineLacks(a.Addr)
		if lost && !a.given {
			if next := successor(a.Addr); next.IsValid() {
				return fmt.Errorf("the machine's address has changed from %s to %s: the next start takes the new one", a.Addr, next)
			}
		}
		if lost && !warned {
			slog.Error("other machines cannot reach this one", "error", a.missing())
		}
		warned = lost
	}
}
