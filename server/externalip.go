package server

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"github.com/holt-project/holt/internal/contract/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/ownaddr"
	"github.com/holt-project/holt/server/transport/listener"
)

// validateNetwork checks the external address and the encryption, and sets the default of the latter.
func (c *Config) validateNetwork() error {
	var errs error
	c.PodEncryption = cmp.Or(c.PodEncryption, nodenet.EncryptAuto)
	if err := c.PodEncryption.Validate(); err != nil {
		errs = fmt.Errorf("--pod-encryption: %w", err)
	}
	if ip := c.ExternalIP; ip.IsValid() && (!ip.IsGlobalUnicast() || !dualstack.IsHost(ip) || ip.Is4() != c.Bind.Is4()) {
		errs = errors.Join(errs, fmt.Errorf("--node-external-ip %s: must be the machine's public address, in the same IP family as --bind", ip))
	}
	if c.ExternalAPI && !c.ExternalIP.IsValid() {
		errs = errors.Join(errs, errors.New("--external-api needs --node-external-ip on the server itself, and not only in its agent's configuration"))
	}
	return errs
}

// externalListenIP returns the external address if the server must listen on it, or else the zero value. Behind NAT, connections
// to that address arrive at Bind.
func (c *Config) externalListenIP() netip.Addr {
	if c.ExternalAPI && c.ExternalIP != c.Bind && ownaddr.Has(c.ExternalIP) {
		return c.ExternalIP
	}
	return netip.Addr{}
}

// externalNote returns the server's note in gossip, which is the external address if the API answers there.
func (c *Config) externalNote() string {
	if !c.ExternalIP.IsValid() || !c.ExternalAPI && ownaddr.Has(c.ExternalIP) {
		return ""
	}
	return c.ExternalIP.String()
}

func openExternalIP(cfg *Config, port *listener.Listener) error {
	address := cfg.externalListenIP()
	if !address.IsValid() {
		return nil
	}
	if err := port.AlsoOnOwn(netip.AddrPortFrom(address, cfg.Port)); err != nil {
		return fmt.Errorf("--external-api: %w", err)
	}
	return nil
}
