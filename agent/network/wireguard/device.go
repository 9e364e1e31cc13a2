package wireguard

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/holt-project/holt/internal/contract/network/ports"
)

const (
	// Link is the name of the network interface.
	Link = "wg-holt"
	// Overhead is the size of the headers over IPv6. A peer's endpoint may be of either family.
	Overhead = 80

	// keepalive is shorter than 30 s, the minimum time for which a NAT remembers a UDP flow.
	keepalive = 25 * time.Second
	// sessionLifetime is how long WireGuard uses the keys of a handshake.
	sessionLifetime = 3 * time.Minute
)

// Peer is another node.
type Peer struct {
	// Identity has no endpoint if only the peer can begin a connection.
	Identity
	// Subnets are the only addresses that the peer may send from.
	Subnets []netip.Prefix
	// Keepalive keeps a NAT mapping open.
	Keepalive bool
}

// backend is an implementation of WireGuard.
type backend interface {
	configure(wgtypes.Config) error
	// peers returns at least the key and the last handshake of each peer, including those that an earlier process has left.
	peers() ([]wgtypes.Peer, error)
	close()
}

// Device is the link with its peers. All exported fields are required.
type Device struct {
	PrivateKey Key
	// Links and Enter reach the node's network namespace.
	Links *netlink.Handle
	Enter func(func() error) error
	Log   *slog.Logger

	backend  backend
	inKernel bool
	index    int
	peers    map[Key]Peer
	// connected holds the peers that a previous process left with a working endpoint, which SetPeers must not overwrite.
	connected map[Key]bool
}

// Ensure creates the link, or recreates it if it is gone. The caller must call SetPeers afterward. After an error the
// device is closed, and the next call starts over.
func (d *Device) Ensure(mtu int) (netlink.Link, error) {
	link, err := d.Links.LinkByName(Link)
	// Any failure of the lookup is treated as a missing link.
	if err != nil || d.backend == nil || link.Attrs().Index != d.index {
		d.Close()
		link, err = d.open(mtu)
	}
	if err == nil && link.Attrs().MTU != mtu {
		err = d.Links.LinkSetMTU(link, mtu)
	}
	if err == nil && link.Attrs().Flags&net.FlagUp == 0 {
		err = d.Links.LinkSetUp(link)
	}
	if err != nil {
		d.Close()
		return nil, fmt.Errorf("start WireGuard (it needs UDP port %d and the wireguard or tun kernel module): %w", ports.WireGuard, err)
	}
	return link, nil
}

// open creates the link if necessary, and connects a backend to it. If it fails, the caller must call Close, because the
// backend may be open.
func (d *Device) open(mtu int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = Link
	attrs.MTU = mtu
	// EOPNOTSUPP means that the kernel has no WireGuard, in which case the userspace implementation takes over.
	err := d.Links.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if err != nil && !errors.Is(err, unix.EEXIST) && !errors.Is(err, unix.EOPNOTSUPP) {
		return nil, err
	}
	// If the lookup fails, link is nil and the userspace implementation creates the link.
	link, _ := d.Links.LinkByName(Link)
	_, inKernel := link.(*netlink.Wireguard)
	err = d.Enter(func() (err error) {
		if inKernel {
			d.backend, err = openKernel()
		} else {
			restarted := link != nil || d.index != 0
			d.backend, err = openUserspace(mtu, restarted, d.Log)
		}
		if err != nil {
			return err
		}
		return d.backend.configure(wgtypes.Config{PrivateKey: &d.PrivateKey, ListenPort: new(ports.WireGuard)})
	})
	if err != nil {
		return nil, err
	}
	if link, err = d.Links.LinkByName(Link); err != nil {
		return nil, err
	}
	d.index = link.Attrs().Index
	d.inKernel = inKernel
	d.peers = map[Key]Peer{}
	d.connected = map[Key]bool{}
	existing, err := d.backend.peers()
	if err != nil {
		return nil, fmt.Errorf("list the peers: %w", err)
	}
	for _, p := range existing {
		d.peers[p.PublicKey] = Peer{}
		d.connected[p.PublicKey] = time.Since(p.LastHandshakeTime) < sessionLifetime
	}
	d.Log.Info("encrypting pod traffic with WireGuard", "inKernel", inKernel, "port", ports.WireGuard)
	return link, nil
}

// SetPeers writes the peers that differ, and removes all others. Their keys must be distinct. If the write fails, some
// changes may have been applied, and the next call sends all of them again.
func (d *Device) SetPeers(peers []Peer) error {
	var changes []wgtypes.PeerConfig
	wanted := make(map[Key]Peer, len(peers))
	for _, p := range peers {
		wanted[p.PublicKey] = p
		old := d.peers[p.PublicKey]
		if old.Identity != p.Identity || old.Keepalive != p.Keepalive || !slices.Equal(old.Subnets, p.Subnets) {
			changes = append(changes, p.config(d.connected[p.PublicKey]))
		}
	}
	for key := range d.peers {
		if _, ok := wanted[key]; !ok {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: key, Remove: true})
		}
	}
	if len(changes) == 0 {
		return nil
	}
	if err := d.backend.configure(wgtypes.Config{Peers: changes}); err != nil {
		return fmt.Errorf("set WireGuard's peers: %w", err)
	}
	d.peers = wanted
	d.connected = nil
	return nil
}

func (p Peer) config(keepEndpoint bool) wgtypes.PeerConfig {
	c := wgtypes.PeerConfig{PublicKey: p.PublicKey, ReplaceAllowedIPs: true, PersistentKeepaliveInterval: new(time.Duration)}
	if !keepEndpoint && p.Endpoint.IsValid() {
		c.Endpoint = net.UDPAddrFromAddrPort(p.Endpoint)
	}
	if p.Keepalive {
		c.PersistentKeepaliveInterval = new(keepalive)
	}
	for _, s := range p.Subnets {
		c.AllowedIPs = append(c.AllowedIPs, net.IPNet{IP: s.Addr().AsSlice(), Mask: net.CIDRMask(s.Bits(), s.Addr().BitLen())})
	}
	return c
}

// InKernel reports whether the link that Ensure has returned is the kernel's WireGuard.
func (d *Device) InKernel() bool { return d.inKernel }

// Connected returns the peers that have completed a recent handshake. There are none while the device is closed.
func (d *Device) Connected() (map[Key]bool, error) {
	if d.backend == nil {
		return nil, nil
	}
	peers, err := d.backend.peers()
	if err != nil {
		return nil, fmt.Errorf("list WireGuard's peers: %w", err)
	}
	connected := map[Key]bool{}
	for _, p := range peers {
		connected[p.PublicKey] = time.Since(p.LastHandshakeTime) < sessionLifetime
	}
	return connected, nil
}

// Close releases the backend. The link and its routes stay in place.
func (d *Device) Close() {
	if d.backend != nil {
		d.backend.close()
		d.backend = nil
	}
}
