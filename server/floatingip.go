package server

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/cluster/floatingip"
)

// sharedIP returns the address of the API that moves between the servers, which is either the virtual IP or the floating IP.
// It returns the zero value if the server has neither.
func (c *Config) sharedIP() netip.Addr {
	if c.FloatingIP.IsValid() {
		return c.FloatingIP
	}
	return c.VirtualIP
}

func (c *Config) validateFloatingIP() error {
	ip := c.FloatingIP
	switch {
	case !ip.IsValid() && c.FloatingIPHook != "":
		return errors.New("--floating-ip-hook needs --floating-ip")
	case !ip.IsValid():
		return nil
	case c.VirtualIP.IsValid():
		return errors.New("--floating-ip and --virtual-ip cannot be combined: use --virtual-ip if the servers share a layer 2 network")
	case !dualstack.IsHost(ip) || ip.Is4In6():
		return fmt.Errorf("--floating-ip %s: must be the address of a single host", ip)
	case ip == c.Bind:
		return fmt.Errorf("--floating-ip %s: the server also needs an address that does not move; pass that one to --bind", ip)
	case c.FloatingIPHook == "":
		return nil
	}
	if err := floatingip.CheckHook(c.FloatingIPHook); err != nil {
		return fmt.Errorf("--floating-ip-hook %s: %w", c.FloatingIPHook, err)
	}
	return nil
}

// openFloatingIP lets the port listen on the floating IP too, and lets the server answer the leader's questions about it. A
// server without a floating IP also gets a Service, which reports if the other servers have one.
func openFloatingIP(cfg *Config, m *member) (*floatingip.Service, error) {
	if cfg.FloatingIP.IsValid() {
		if err := m.port.AlsoOn(netip.AddrPortFrom(cfg.FloatingIP, cfg.Port)); err != nil {
			return nil, fmt.Errorf("--floating-ip %s: %w", cfg.FloatingIP, err)
		}
	}
	reports := func(ctx context.Context) map[string]string {
		byName := map[string]string{}
		for _, server := range m.raft.Group().Observe(ctx) {
			if server.Health != nil {
				byName[server.Name] = server.Health.FloatingIP
			}
		}
		return byName
	}
	settings := floatingip.Config{Name: cfg.Name, Address: cfg.FloatingIP, Store: m.store, Linearize: m.raft.Linearize,
		Reports: reports, Log: cfg.Log}
	// A restore drill has the assignment of the real cluster, and must not take the address away from it.
	if cfg.FloatingIPHook != "" && !cfg.NoControllers {
		hook := floatingip.Hook{Path: cfg.FloatingIPHook, FloatingIP: cfg.FloatingIP, ServerAddress: cfg.Bind, ServerName: cfg.Name, Log: cfg.Log}
		settings.Hook = hook.Run
	}
	floating := floatingip.New(settings)
	m.raft.Group().ReportFloatingIP(floating.Report)
	return floating, nil
}
