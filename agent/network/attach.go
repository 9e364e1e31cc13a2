package network

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netns"

	"github.com/holt-project/holt/internal/dualstack"
)

// Attach gives the pod in the namespace at netnsPath its link, addresses and routes, and returns the addresses.
// Repeated, it repairs what is missing and returns the same addresses, also after a restart of the agent. After
// an error the addresses stay taken until Detach. ErrNoAddress says that the subnet is full.
// Calls for different pods run side by side. All calls must have returned before Close.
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
		return nil, fmt.Errorf("network: %s is the node's own namespace: a pod in the host's network has no link", netnsPath)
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

// beginAttach takes the pod's addresses. Until endAttach, a repair leaves the pod's link alone.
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

// Detach removes the pod's link and gives its addresses back. Detaching a pod without a link is not an error.
// Calls for different pods run side by side. All calls must have returned before Close.
func (n *Network) Detach(ctx context.Context, uid string) error {
	defer n.cfg.AddressesChanged()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := n.links.remove(LinkName(uid)); err != nil {
		return fmt.Errorf("network: detach pod %s: %w", uid, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return releaseAll(n.leases, func(have string) bool { return have == uid })
}

// Addresses returns the addresses of each pod that has some, by UID.
func (n *Network) Addresses() map[string]dualstack.Addrs {
	n.mu.Lock()
	defer n.mu.Unlock()
	return addressesOf(n.leases)
}

// Sweep removes links and addresses of all pods but those whose UIDs are in keep: what a crash left behind.
func (n *Network) Sweep(keep []string) error {
	uids := make(map[string]bool, len(keep))
	names := make(map[string]bool, len(keep))
	for _, uid := range keep {
		uids[uid], names[LinkName(uid)] = true, true
	}
	defer n.cfg.AddressesChanged()
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.links.removeAllBut(names); err != nil {
		return fmt.Errorf("network: sweep: %w", err)
	}
	return releaseAll(n.leases, func(uid string) bool { return !uids[uid] })
}
