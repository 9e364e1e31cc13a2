package agent

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/holt-project/holt/agent/network/wireguard"
)

func validateWireGuard(c *Config) error {
	if c.WireGuardEndpoint == "" {
		return nil
	}
	if !c.WireGuard {
		return errors.New("--wireguard-endpoint needs --wireguard")
	}
	if _, err := wireguard.ParseEndpoint(c.WireGuardEndpoint); err != nil {
		return fmt.Errorf("--wireguard-endpoint: %w", err)
	}
	return nil
}

// loadWireGuard sets the agent's private key, and returns what its Node publishes. Both are zero without WireGuard.
func loadWireGuard(a *agent) (id wireguard.Identity, err error) {
	if !a.WireGuard {
		return id, nil
	}
	if a.wireGuardKey, err = wireguard.LoadKey(filepath.Join(a.data("network"), "wireguard.key")); err != nil {
		return id, err
	}
	id.PublicKey = a.wireGuardKey.PublicKey()
	id.Endpoint, err = wireguard.ParseEndpoint(cmp.Or(a.WireGuardEndpoint, a.nodeIPs[0].String()))
	return id, err
}
