package wireguard

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// Annotation is the Node annotation that holds the Identity of a node with --wireguard.
const Annotation = nodenet.ForcedAnnotation

// Key is a private or a public key.
type Key = wgtypes.Key

// Identity is the public key and endpoint that a node publishes. A node without WireGuard has the zero Identity.
type Identity struct {
	PublicKey Key
	Endpoint  netip.AddrPort
}

// String returns the annotation's value.
func (i Identity) String() string {
	if i == (Identity{}) {
		return ""
	}
	return i.PublicKey.String() + " " + i.Endpoint.String()
}

// ParseIdentity reads the annotation's value. An empty value gives the zero Identity.
func ParseIdentity(value string) (i Identity, err error) {
	if value == "" {
		return i, nil
	}
	key, endpoint, _ := strings.Cut(value, " ")
	i.PublicKey, err = wgtypes.ParseKey(key)
	if err == nil {
		i.Endpoint, err = ParseEndpoint(endpoint)
	}
	return i, err
}

// ParseEndpoint reads an IP address with an optional port.
func ParseEndpoint(text string) (netip.AddrPort, error) {
	endpoint, _ := netip.ParseAddrPort(text) // if text has neither form, the check below rejects the zero value
	if addr, err := netip.ParseAddr(text); err == nil {
		endpoint = netip.AddrPortFrom(addr, ports.WireGuard)
	}
	if !endpoint.Addr().IsGlobalUnicast() || endpoint.Addr().Zone() != "" || endpoint.Port() == 0 {
		return netip.AddrPort{}, fmt.Errorf("%.60q is not a valid WireGuard endpoint; use an IP address with an optional port, such as 203.0.113.7:%d",
			text, ports.WireGuard)
	}
	return netip.AddrPortFrom(endpoint.Addr().Unmap(), endpoint.Port()), nil
}

// PublicEndpoint returns where nodes in other networks reach a node, or the zero value if they cannot. external may be the zero value.
func PublicEndpoint(published netip.AddrPort, external netip.Addr) netip.AddrPort {
	switch {
	case dualstack.IsPublic(published.Addr()):
		return published
	case external.IsGlobalUnicast():
		return netip.AddrPortFrom(external, ports.WireGuard)
	}
	return netip.AddrPort{}
}

// LoadKey reads the private key from a file in the format of wg genkey. It creates a missing file.
func LoadKey(path string) (Key, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return createKey(path)
	}
	if err != nil {
		return Key{}, err
	}
	key, err := wgtypes.ParseKey(strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff")))
	if err != nil { // the parser's details would not help, because the fix is always the same
		return Key{}, fmt.Errorf("%s does not contain a WireGuard key; delete the file to generate a new key", path)
	}
	return key, nil
}

func createKey(path string) (Key, error) {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return Key{}, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return Key{}, err
	}
	if err := datadir.WriteFile(path, []byte(key.String()+"\n")); err != nil {
		return Key{}, err
	}
	return key, nil
}
