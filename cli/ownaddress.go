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
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/upgrade"
)

const (
	// addressCheckInterval is how often a server or an agent checks that the machine still has its address.
	addressCheckInterval = 2 * time.Second
	// tentativeTimeout bounds the wait for IPv6's duplicate address detection, which takes up to 2 s by default.
	tentativeTimeout = 5 * time.Second
	// shortLifetime tells the virtual IP from a real address. It is in seconds, and is longer than the lifetime of the
	// virtual IP but shorter than a DHCP lease.
	shortLifetime = 10
)

// machineLacks reports whether the machine does not have the address, so that no socket can bind to it.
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
		checking := a.Flags&unix.IFA_F_TENTATIVE != 0
		failed := a.Flags&unix.IFA_F_DADFAILED != 0
		return matches(a) && checking && !failed
	}
	start := time.Now()
	for machineHas(tentative) && time.Since(start) < tentativeTimeout {
		time.Sleep(tentativeTimeout / 100)
	}
}

func machineHas(matches func(netlink.Addr) bool) bool {
	all, _ := netdump.Addresses(netlink.FAMILY_ALL) // a partial list only delays a move until the next attempt
	return slices.ContainsFunc(all, matches)
}

// successor returns the address that replaces a lost one, or the zero value if there is none. The successor is the source
// address of the default route, provided that it is a long-lived address on that route's link. If the link has no such
// address, the kernel falls back to a link-local address, the virtual IP or the address of a tunnel. A node that moved to
// one of those would be stuck there.
func successor(lost netip.Addr) netip.Addr {
	// A failed lookup counts as no route, and therefore as no successor.
	routes, err := netlink.RouteGet(externalAddresses.For(lost).AsSlice())
	if err != nil || len(routes) == 0 {
		return netip.Addr{}
	}
	isLongLived := func(a netlink.Addr) bool {
		return a.LinkIndex == routes[0].LinkIndex && a.IP.IsGlobalUnicast() && uint32(a.PreferedLft) > shortLifetime
	}
	// The wait gives up silently after tentativeTimeout. If defaultAddress then fails, next is zero and matches no address.
	awaitTentative(isLongLived)
	next := defaultAddress(lost)
	isLongLivedNext := func(a netlink.Addr) bool { return a.IP.Equal(next.AsSlice()) && isLongLived(a) }
	// If the addresses cannot be listed, machineHas returns false, so there is no successor.
	if next == lost || !machineHas(isLongLivedNext) {
		return netip.Addr{}
	}
	return next
}

// certifiedAddress returns the address in the certificate in dataDir, or the zero value.
func certifiedAddress(dataDir string) netip.Addr {
	id, _ := pki.LoadIdentity(filepath.Join(dataDir, identityDir)) // the server or the agent reports a damaged file
	return join.Address(id)
}

// ownAddress is the address of a server or an agent.
type ownAddress struct {
	netip.Addr
	// flag is the flag that sets the address: --bind or --node-ip.
	flag string
	// explicit is true if the flag was set. Otherwise the address follows the default route.
	explicit bool
}

// runAt runs work while it watches the node's address. If the machine replaces that address with another, runAt stops work
// and returns an error, so that the next start picks up the new address. If the address is lost and has no successor, work
// keeps running, because the cause may be an unplugged cable and a restart would not help.
func (n *nodeFlags) runAt(ctx context.Context, flag, dataDir string, address netip.Addr, upgrades *upgrade.Process,
	work func(context.Context) error) error {
	sysmon.Calm(250 * time.Microsecond) // about one sync of a fast disk
	a := ownAddress{Addr: address, flag: flag, explicit: n.address != ""}

	// Check before work starts, because it would otherwise move the certificate to an address that the machine lacks.
	isMissing := dualstack.IsHost(a.Addr) && machineLacks(a.Addr)
	if isMissing && certifiedAddress(dataDir).IsValid() {
		return a.missingError()
	}

	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var changeErr error
	wg.Go(func() {
		defer stop()
		changeErr = a.watch(ctx)
	})
	err := upgrades.Run(ctx, work)
	stop()
	wg.Wait()
	if err != nil && isMissing {
		err = fmt.Errorf("%w\nthis machine does not have the address %s; if the provider maps it to the machine, pass it as --node-external-ip instead of %s",
			err, a.Addr, flag)
	}
	return errors.Join(err, changeErr)
}

// missingError returns the error for an address that the machine does not have.
func (a ownAddress) missingError() error {
	if !a.explicit {
		return fmt.Errorf("this machine does not have the address %s, or any other address with a default route; "+
			"check its network", a.Addr)
	}
	return fmt.Errorf("this machine does not have the address %s; correct %s (or omit it to use the default route's "+
		"address) and restart; the node keeps its data and moves to the new address", a.Addr, a.flag)
}

// watch returns an error when the address has a successor, and nil when ctx is done. It logs each loss of the address once.
func (a ownAddress) watch(ctx context.Context) error {
	warned := false
	for sleep.UntilBeat(ctx, addressCheckInterval) {
		lost := machineLacks(a.Addr)
		if lost && !a.explicit {
			if next := successor(a.Addr); next.IsValid() {
				return fmt.Errorf("the machine's address has changed from %s to %s; the node will use the new one when it restarts", a.Addr, next)
			}
		}
		if lost && !warned {
			slog.Error("other machines cannot reach this one", "error", a.missingError())
		}
		warned = lost
	}
	return nil
}
