package proxy

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/rawip"
)

// listenAddrs are the addresses of the listeners. The kernel chooses the ports.
var listenAddrs = dualstack.Addrs{netip.AddrFrom4([4]byte{127, 0, 0, 72}), netip.IPv6Loopback()}

var (
	noDelay   = rawip.Option{Level: unix.SOL_TCP, Name: unix.TCP_NODELAY, Value: 1}
	reuseAddr = rawip.Option{Level: unix.SOL_SOCKET, Name: unix.SO_REUSEADDR, Value: 1}
	reusePort = rawip.Option{Level: unix.SOL_SOCKET, Name: unix.SO_REUSEPORT, Value: 1}
	// holdAck delays the final ACK of a handshake until there is data to send with it, or until releaseAck is set.
	holdAck    = rawip.Option{Level: unix.SOL_TCP, Name: unix.TCP_QUICKACK}
	releaseAck = rawip.Option{Level: unix.SOL_TCP, Name: unix.TCP_QUICKACK, Value: 1}
	// keepAlive finds a lost peer within a minute and a half.
	keepAlive = []rawip.Option{
		{Level: unix.SOL_TCP, Name: unix.TCP_KEEPIDLE, Value: 30},
		{Level: unix.SOL_TCP, Name: unix.TCP_KEEPINTVL, Value: 10},
		{Level: unix.SOL_TCP, Name: unix.TCP_KEEPCNT, Value: 6},
		{Level: unix.SOL_SOCKET, Name: unix.SO_KEEPALIVE, Value: 1},
	}
)

// transparent lets a socket of the address's family receive for, and send from, addresses that the node does not have.
func transparent(like netip.Addr) rawip.Option {
	if like.Is4() {
		return rawip.Option{Level: unix.SOL_IP, Name: unix.IP_TRANSPARENT, Value: 1}
	}
	return rawip.Option{Level: unix.SOL_IPV6, Name: unix.IPV6_TRANSPARENT, Value: 1}
}

// openSocket returns a non-blocking socket of the address's family, in the namespace that the proxy serves.
func openSocket(cfg *Config, like netip.Addr, kind int, proto protocol, options ...rawip.Option) (int, error) {
	fd := -1
	err := cfg.Enter(func() (err error) {
		fd, err = unix.Socket(familyOf(like), kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(proto))
		return err
	})
	if err == nil {
		err = rawip.SetDescriptorOptions(fd, options...)
	}
	if err != nil {
		if fd >= 0 {
			closeFD(fd)
		}
		return -1, err
	}
	return fd, nil
}

// openBound returns a transparent socket at addr, and the address with the port that it got.
func openBound(cfg *Config, addr netip.AddrPort, kind int, proto protocol, options ...rawip.Option) (fd int, bound netip.AddrPort, err error) {
	if fd, err = openSocket(cfg, addr.Addr(), kind, proto, append(options, transparent(addr.Addr()))...); err != nil {
		return -1, addr, err
	}
	err = bind(fd, addr)
	if err == nil {
		bound, err = localAddr(fd)
	}
	if err != nil {
		closeFD(fd)
		return -1, addr, fmt.Errorf("bind %s: %w", addr, err)
	}
	return fd, bound, nil
}

// resetOnClose makes the peer see a broken connection instead of a finished one.
func resetOnClose(fd int) {
	_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
}

// finishOnClose undoes resetOnClose.
func finishOnClose(fd int) {
	_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{})
}
