package network

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/holt-project/holt/agent/network/wireguard"
)

// The functions of this file act on the namespace of the calling thread.
const (
	sysctlsIPv4 = "/proc/sys/net/ipv4/"
	sysctlsIPv6 = "/proc/sys/net/ipv6/conf/"
)

// sysctl returns a value, or the empty text if the kernel lacks it.
func sysctl(file string) string {
	value, _ := os.ReadFile(file)
	return strings.TrimSpace(string(value))
}

// checkIPv6 fails if the node needs IPv6, and the loopback or new links would not get it.
func checkIPv6(ips []netip.Addr) error {
	for _, link := range []string{"lo", "default"} {
		if slices.ContainsFunc(ips, netip.Addr.Is6) && sysctl(sysctlsIPv6+link+"/disable_ipv6") != "0" {
			return fmt.Errorf("the cluster uses IPv6, which is off here: set net.ipv6.conf.%s.disable_ipv6=0, and boot without ipv6.disable=1", link)
		}
	}
	return nil
}

// forwarding keeps the machine a router.
type forwarding struct {
	advertised []string // the links that accepted router advertisements before forwarding began
}

// ensure turns forwarding on. uplinks has the name of the link of each of the node's addresses.
func (f *forwarding) ensure(uplinks map[netip.Addr]string) (changed bool, err error) {
	for ip, uplink := range uplinks {
		files := []string{sysctlsIPv4 + "ip_forward", sysctlsIPv4 + "conf/" + uplink + "/forwarding"}
		if ip.Is6() {
			if err := f.keepAdvertisements(); err != nil {
				return changed, fmt.Errorf("keep accepting router advertisements: %w", err)
			}
			files = []string{sysctlsIPv6 + "all/forwarding"} // a link's own switch does not stop IPv6 forwarding
		}
		for _, file := range files {
			if value := sysctl(file); value != "" && value != "0" {
				continue
			}
			if err := os.WriteFile(file, []byte("1"), 0o644); err != nil {
				return changed, fmt.Errorf("turn on forwarding: %w", err)
			}
			changed = true
		}
	}
	return changed, nil
}

// keepAdvertisements raises accept_ra from 1 to 2. With 1, the start of forwarding deletes a link's advertised routes,
// and its addresses expire later.
func (f *forwarding) keepAdvertisements() error {
	if sysctl(sysctlsIPv6+"all/forwarding") == "0" {
		entries, err := os.ReadDir(sysctlsIPv6)
		if err != nil {
			return err
		}
		f.advertised = nil
		for _, e := range entries {
			if link := e.Name(); !slices.Contains([]string{"all", "default", "lo", overlayLink, wireguard.Link}, link) && !isPodLink(link) &&
				sysctl(sysctlsIPv6+link+"/forwarding") == "0" {
				f.advertised = append(f.advertised, link)
			}
		}
	}
	for _, link := range f.advertised {
		if file := sysctlsIPv6 + link + "/accept_ra"; sysctl(file) == "1" {
			if err := os.WriteFile(file, []byte("2"), 0o644); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
