package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// ProxiedPort is a destination whose packets the kernel hands to the agent's proxy. No socket shows that such a port is open.
type ProxiedPort struct {
	// Protocol is an IP protocol number.
	Protocol uint8
	// At has the unspecified address if the port is open on all addresses of that family.
	At netip.AddrPort
}

// ProxiedPorts reads the ports from the kernel, in the calling thread's network namespace. There are none if no agent has run there.
func ProxiedPorts() ([]ProxiedPort, error) {
	conn, err := nftables.New()
	if err != nil {
		return nil, err
	}
	var all []ProxiedPort
	for _, like := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		header, err := conn.GetSetByName(table, nameFor(proxiedSet, like))
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the nftables table %s: %w", tableName, err)
		}
		elements, err := conn.GetSetElements(header)
		if err != nil {
			return nil, fmt.Errorf("read the nftables set %s: %w", header.Name, err)
		}
		for _, e := range elements {
			if port, ok := parseDestination(e.Key); ok {
				all = append(all, port)
			}
		}
	}
	return all, nil
}

// parseDestination is the inverse of destinationElement.
func parseDestination(key []byte) (ProxiedPort, bool) {
	const protocolAndPort = 8
	addressSize := max(len(key)-protocolAndPort, 0)
	address, ok := netip.AddrFromSlice(key[:addressSize])
	if !ok {
		return ProxiedPort{}, false
	}
	port := binary.BigEndian.Uint16(key[addressSize+4:])
	return ProxiedPort{Protocol: key[addressSize], At: netip.AddrPortFrom(address, port)}, true
}
