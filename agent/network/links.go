package network

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/netdump"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	podLink    = "eth0"
	linkPrefix = "holt"
	// A link's name has at most 15 characters.
	linkDigits = unix.IFNAMSIZ - 1 - len(linkPrefix)
)

// gatewayMAC is the MAC address of the node's end of every link. It is fixed because udev replaces one that the kernel
// chose, and a pod that had learned the first one would be cut off until its ARP entry expired.
var gatewayMAC = net.HardwareAddr{0x02, 0x48, 169, 254, 1, 1}

// LinkName returns the name of the node's end of a pod's link.
func LinkName(uid string) string {
	sum := sha256.Sum256([]byte(uid))
	return linkPrefix + hex.EncodeToString(sum[:])[:linkDigits]
}

// links are the veth pairs between the node and its pods.
type links struct {
	node       *node
	overlay    *overlay
	encryption *encryption
	attaching  map[string]bool // by UID
}

// attach creates and configures a pod's link. It runs without Network.mu, because it waits for the kernel. It calls mtu
// only if it has to create the link. If it fails, the link may stay half configured, until the next call completes it or
// remove deletes it.
func (l *links) attach(ctx context.Context, name string, ns netns.NsHandle, addrs []netip.Addr, mtu func() (int, error)) error {
	pod, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink in the pod: %w", err)
	}
	defer pod.Close()
	link, err := l.ensure(name, ns, pod, mtu)
	if err != nil {
		return err
	}

	end, err := pod.LinkByName(podLink)
	if err != nil {
		return fmt.Errorf("look for the pod's end of the link: %w", err)
	}
	if err := setLoopbackUp(pod); err != nil {
		return err
	}
	if err := pod.LinkSetUp(end); err != nil {
		return fmt.Errorf("bring up the pod's end of the link: %w", err)
	}
	if err := l.node.nl.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring up the node's end of the link: %w", err)
	}
	if err := awaitCarrier(ctx, l.node.nl, name); err != nil {
		return err
	}
	if err := awaitCarrier(ctx, pod, podLink); err != nil {
		return err
	}

	for _, addr := range addrs {
		if err := configurePod(ctx, pod, end, addr); err != nil {
			return fmt.Errorf("configure the pod's end: %w", err)
		}
		if err := l.configureNode(link, addr); err != nil {
			return fmt.Errorf("configure the node's end: %w", err)
		}
		if err := awaitAddress(ctx, l.node.nl, link, gatewayFor(addr)); err != nil {
			return err
		}
	}
	return nil
}

// awaitCarrier waits until a link that is up can actually send. The end of a veth pair that was brought up first drops
// packets for a moment, so the pod's first reply would be lost and its peer would retry a second later. On newer kernels,
// querying the link ends that delay.
func awaitCarrier(ctx context.Context, h *netlink.Handle, name string) error {
	return poll(ctx, name, func() (bool, error) {
		link, err := h.LinkByName(name)
		return err == nil && link.Attrs().OperState == netlink.OperUp, err
	})
}

// poll waits for work that the kernel does in the background. It gives up at the first error from done, or at the timeout.
func poll(ctx context.Context, what string, done func() (bool, error)) error {
	const (
		timeout  = 5 * time.Second
		interval = time.Millisecond
	)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		ok, err := done()
		if err != nil {
			return fmt.Errorf("%s did not come up: %w", what, err)
		}
		if ok {
			return nil
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%s did not come up: %w", what, err)
		}
		sleep.For(ctx, interval)
	}
}

// ensure returns the node's end of the pair whose other end is the pod's eth0.
func (l *links) ensure(name string, ns netns.NsHandle, pod *netlink.Handle, newMTU func() (int, error)) (netlink.Link, error) {
	old, err := l.node.nl.LinkByName(name)
	if err == nil {
		if paired(old, pod) {
			return old, nil
		}
		// The pod's sandbox was recreated, and the old pair leads to the old sandbox. A pair that cannot be checked is
		// replaced too.
		err = l.node.nl.LinkDel(old)
	}
	if err := ignore(err); err != nil { // a missing link is not an error
		return nil, fmt.Errorf("look for %s: %w", name, err)
	}
	mtu, err := newMTU()
	if err != nil {
		return nil, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	attrs.MTU = mtu
	attrs.HardwareAddr = gatewayMAC
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: podLink, PeerNamespace: netlink.NsFd(ns), PeerMTU: uint32(mtu)}
	if err := l.node.nl.LinkAdd(veth); err != nil {
		return nil, fmt.Errorf("create the veth pair %s and %s: %w", name, podLink, err)
	}
	return l.node.nl.LinkByName(name)
}

// paired reports whether a link's other end is the pod's eth0. Each end shows the other's index. If eth0 cannot be looked
// up, it reports false.
func paired(node netlink.Link, pod *netlink.Handle) bool {
	end, err := pod.LinkByName(podLink)
	return err == nil && end.Type() == "veth" &&
		end.Attrs().Index == node.Attrs().ParentIndex && end.Attrs().ParentIndex == node.Attrs().Index
}

// mtu returns the node's path MTU, less the headers of VXLAN or WireGuard if they may be used.
func (l *links) mtu() (int, error) {
	mtu, err := l.node.pathMTU()
	return mtu - max(l.overlay.headers(), l.encryption.headers()), err
}

// remove deletes a pod's link, if it exists. The kernel replies only after an RCU grace period, and a netlink socket
// carries one request at a time, so remove opens its own socket and runs without Network.mu.
func (l *links) remove(name string) error {
	nl, err := netlink.NewHandleAt(l.node.ns, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer nl.Close()
	return removeLink(&node{nl: nl}, name)
}

// removeAllBut removes all pod links but those named in keep. Their routes go with them.
func (l *links) removeAllBut(keep map[string]bool) error {
	all, err := l.list()
	if err != nil {
		return err
	}
	var errs []error
	for _, link := range all {
		name := link.Attrs().Name
		if keep[name] {
			continue
		}
		if err := ignore(l.node.nl.LinkDel(link), unix.ENODEV); err != nil {
			errs = append(errs, fmt.Errorf("remove %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// list returns the node's ends of all pods' links.
func (l *links) list() ([]netlink.Link, error) {
	all, err := netdump.Complete(l.node.nl.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	return slices.DeleteFunc(all, func(link netlink.Link) bool { return link.Type() != "veth" || !isPodLink(link.Attrs().Name) }), nil
}

func isPodLink(name string) bool {
	digits, ok := strings.CutPrefix(name, linkPrefix)
	return ok && len(digits) == linkDigits && strings.Trim(digits, "0123456789abcdef") == ""
}
