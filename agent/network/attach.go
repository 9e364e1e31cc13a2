package network

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netns"

	"github.com/holt-project/holt/internal/dualstack"
)

// Attach creates the link, addresses and routes of the pod whose network namespace is at netnsPath, and returns the
// addresses. Calling it again repairs whatever is missing and returns the same addresses, even after the agent has
// restarted. If it fails, the addresses stay allocated until Detach. It returns ErrNoAddress if the subnet is full. Calls
// for different pods run concurrently, and all of them must return before Close.
func (n *Network) Attach(ctx context.Context, uid, netnsPath string) (dualstack.Addrs, error) {
	if uid == "" {
		return nil, errors.New("network: attach: the pod has no UID")
	}
	defer n.cfg.AddressesChanged()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	pod, err := netns.GetFromPath(netnsPath)
	if err != nil {
		return nil, fmt.Errorf("network: open the pod's namespace %s: %w", netnsPath, err)
	}
	defer pod.Close()
	if pod.Equal(n.node.ns) {
		return nil, fmt.Errorf("network: %s is the node's own network namespace; a hostNetwork pod cannot be attached", netnsPath)
	}
	addrs, err := n.beginAttach(uid)
	if err != nil {
		return nil, err
	}
	defer n.endAttach(uid)
	if err := n.links.attach(ctx, LinkName(uid), pod, addrs, n.linkMTU); err != nil {
		return nil, fmt.Errorf("network: attach pod %s: %w", uid, err)
	}
	return addrs, nil
}

// beginAttach allocates the pod's addresses, and keeps repairs away from the pod's link until endAttach. If one IP family
// fails, an address of the other stays allocated until Detach, and endAttach is not needed.
func (n *Network) beginAttach(uid string) (addrs dualstack.Addrs, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.leases {
		addr, err := l.take(uid)
		if err != nil {
			return nil, err
		}
		addrs = append(addrs, addr)
	}
	n.links.attaching[uid] = true
	return addrs, nil
}

func (n *Network) endAttach(uid string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.links.attaching, uid)
}

func (n *Network) linkMTU() (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.links.mtu()
}

// Unlink removes the link of a pod whose sandbox has died, and keeps its addresses for the next Attach. It releases an address that
// is outside the node's pod subnet, because the node may have been given another subnet since.
func (n *Network) Unlink(ctx context.Context, uid string) error {
	isInSubnet := func(l *leases) bool { return l.usable(l.state.Pods[uid]) }
	return n.detach(ctx, uid, isInSubnet)
}

// Detach removes the pod's link and releases its addresses. Detaching a pod without a link is not an error. Calls for
// different pods run concurrently, and all of them must return before Close.
func (n *Network) Detach(ctx context.Context, uid string) error {
	return n.detach(ctx, uid, func(*leases) bool { return false })
}

// detach removes the pod's link, and releases its address in each IP family for which keep returns false.
func (n *Network) detach(ctx context.Context, uid string, keep func(*leases) bool) error {
	defer n.cfg.AddressesChanged()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.links.remove(LinkName(uid)); err != nil {
		return fmt.Errorf("network: detach pod %s: %w", uid, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	families := slices.DeleteFunc(slices.Clone(n.leases), keep)
	return releaseAll(families, func(have string) bool { return have == uid })
}

// Addresses returns the addresses of each pod that has some, by UID.
func (n *Network) Addresses() map[string]dualstack.Addrs {
	n.mu.Lock()
	defer n.mu.Unlock()
	return addressesOf(n.leases)
}

// Sweep cleans up after a crash. It removes the links and addresses of all pods whose UIDs are not in keep.
func (n *Network) Sweep(keep []string) error {
	uids := make(map[string]bool, len(keep))
	names := make(map[string]bool, len(keep))
	for _, uid := range keep {
		uids[uid] = true
		names[LinkName(uid)] = true
	}
	defer n.cfg.AddressesChanged()
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.links.removeAllBut(names); err != nil {
		return fmt.Errorf("network: sweep: %w", err)
	}
	return releaseAll(n.leases, func(uid string) bool { return !uids[uid] })
}
