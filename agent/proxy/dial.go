package proxy

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	// A pod's kernel picks source ports from 32768 up. When the proxy dials from a pod's address it stays below that, so
	// that the two never pick the same port for the same peer.
	firstPort = 1024
	lastPort  = 32767
	portTries = 64
)

// gateway returns the first address of the node's pod subnet in an address's family. It belongs to the node.
func (c *Config) gateway(like netip.Addr) netip.Addr { return c.PodCIDRs.For(like).Addr() }

// subnetOf returns the pod subnet that an address of the cluster's range lies in. All nodes' subnets have one size.
func (c *Config) subnetOf(ip netip.Addr) netip.Prefix {
	return netip.PrefixFrom(ip, c.PodCIDRs.For(ip).Bits()).Masked()
}

// isClusterIP reports whether an address lies in one of the ranges of Services.
func (c *Config) isClusterIP(ip netip.Addr) bool { return c.ServiceRanges().Contains(ip) }

// isOwn reports whether an address is this node's cluster address or its external address.
func (c *Config) isOwn(ip netip.Addr) bool {
	return slices.Contains(c.NodeIPs, ip) || slices.Contains(c.ExternalIPs, ip)
}

// ownAddresses returns the addresses for which isOwn is true, in like's family.
func (c *Config) ownAddresses(like netip.Addr) []netip.Addr {
	nodeIP := c.NodeIPs.For(like)
	if external := c.ExternalIPs.For(like); external.IsValid() && external != nodeIP {
		return []netip.Addr{nodeIP, external}
	}
	return []netip.Addr{nodeIP}
}

// isInside reports whether a client is this node or one of its pods.
func (c *Config) isInside(client netip.Addr) bool {
	return c.PodCIDRs.Contains(client) || slices.Contains(c.NodeIPs, client)
}

// clientOf returns the client's address. For programs on the node it returns the node's address, whichever source they
// used. It returns false for a connection from the proxy itself, which would otherwise loop forever.
func (c *Config) clientOf(from, to netip.AddrPort) (netip.Addr, bool) {
	ip := from.Addr()
	switch {
	case ip == c.gateway(ip):
		return c.NodeIPs.For(ip), from.Port() > lastPort || from.Port() < firstPort
	case ip.IsLoopback(), ip == to.Addr(), c.isClusterIP(ip):
		return c.NodeIPs.For(ip), true
	}
	return ip, true
}

// keepsClient reports whether the backend can be dialed from the client's own address. The answers must then pass
// this node.
//
//	client               backend               answers
//	pod of this node     any pod but itself    go to the pod's node, which is this one: kept
//	other machine        pod of this node      leave the pod by its link to this node: kept
//	other machine        elsewhere             go straight to the client: not kept, but see tunnels
//	pod                  itself                never leave the pod: not kept
//	pod                  not a pod             may not know the way to a pod: not kept
//	this node            any                   it is the node's address anyway
func (c *Config) keepsClient(client, backend netip.Addr) bool {
	switch {
	case client == backend:
		return false
	case c.PodCIDRs.Contains(client):
		return c.PodRanges().Contains(backend)
	}
	return c.PodCIDRs.Contains(backend) && client.IsGlobalUnicast() && !slices.Contains(c.NodeIPs, client)
}

// dialer opens the sockets to backends. It does not wait for handshakes.
type dialer struct {
	cfg   *Config
	table *table
	port  atomic.Uint32 // cycles, so that a source port is reused as late as possible
}

// dial connects to a backend, from the client's own address where that can be kept.
func (d *dialer) dial(client netip.Addr, backend destination) (fd int, err error) {
	ip := backend.addr.Addr()
	switch {
	case d.cfg.keepsClient(client, ip):
		fd, _, err = d.dialFrom(client, backend)
	case d.table.intercepts(backend):
		// A pod in the host's network may listen there. If it does not, clientOf recognizes this source and breaks the loop.
		fd, _, err = d.dialFrom(d.cfg.gateway(ip), backend)
	default:
		fd, err = d.open(netip.AddrPort{}, backend)
	}
	return fd, err
}

// dialFrom connects from the given source address. It tries further source ports while they are in use.
func (d *dialer) dialFrom(source netip.Addr, to destination) (fd int, from netip.AddrPort, err error) {
	for range portTries {
		from = netip.AddrPortFrom(source, uint16(firstPort+d.port.Add(1)%(lastPort-firstPort+1)))
		fd, err = d.open(from, to)
		if err != unix.EADDRINUSE && err != unix.EADDRNOTAVAIL {
			break
		}
	}
	return fd, from, err
}

// open creates a socket and starts to connect it. If from is zero, the kernel chooses the source. If it fails, it closes
// the socket and returns -1 and the bare errno, which dialFrom compares.
func (d *dialer) open(from netip.AddrPort, to destination) (fd int, err error) {
	ip := to.addr.Addr()
	switch {
	case to.protocol == tcp && from.IsValid():
		// Connections to different backends may share a source port. UDP sockets would take each other's datagrams.
		fd, err = openSocket(d.cfg, ip, unix.SOCK_STREAM, tcp, noDelay, holdAck, transparent(ip), reuseAddr)
	case to.protocol == tcp:
		fd, err = openSocket(d.cfg, ip, unix.SOCK_STREAM, tcp, noDelay, holdAck)
	case from.IsValid():
		fd, err = openSocket(d.cfg, ip, unix.SOCK_DGRAM, udp, transparent(ip))
	default:
		fd, err = openSocket(d.cfg, ip, unix.SOCK_DGRAM, udp)
	}
	if err != nil {
		return -1, err
	}
	if from.IsValid() {
		err = bind(fd, from)
	}
	if err == nil {
		err = connect(fd, to.addr)
	}
	if err != nil {
		closeFD(fd)
		return -1, err
	}
	return fd, nil
}
