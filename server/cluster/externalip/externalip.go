package externalip

import (
	"fmt"
	"net/netip"

	"github.com/holt-project/holt/internal/linux/ownaddr"
	"github.com/holt-project/holt/server/transport/listener"
)

// Settings are a server's flags that concern its public address.
type Settings struct {
	// IP is the public address. It may be the zero value.
	IP netip.Addr
	// Bind is the server's own address.
	Bind netip.Addr
	// ServeAPI asks for the API on IP, if the machine has that address.
	ServeAPI bool
}

// ListenIP returns the public address if the server must listen on it, or else the zero value.
func (s Settings) ListenIP() netip.Addr {
	if s.ServeAPI && s.IP != s.Bind && ownaddr.Has(s.IP) {
		return s.IP
	}
	return netip.Addr{}
}

// GossipNote returns the server's note in gossip, which is the public address if the API answers there.
func (s Settings) GossipNote() string {
	if !s.IP.IsValid() || !s.ServeAPI && ownaddr.Has(s.IP) {
		return ""
	}
	return s.IP.String()
}

// Listen lets the listener accept connections on the public address too, if that is necessary.
func (s Settings) Listen(l *listener.Listener, port uint16) error {
	address := s.ListenIP()
	if !address.IsValid() {
		return nil
	}
	if err := l.AlsoOnOwn(netip.AddrPortFrom(address, port)); err != nil {
		return fmt.Errorf("--external-api: %w", err)
	}
	return nil
}
