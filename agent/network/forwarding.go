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

// sysctl returns the value in a sysctl file, or an empty string if it cannot be read.
func sysctl(file string) string {
	value, _ := os.ReadFile(file)
	return strings.TrimSpace(string(value))
}

// checkIPv6 returns an error if the node needs IPv6, but it is disabled for the loopback or for new links.
func checkIPv6(ips []netip.Addr) error {
	for _, link := range []string{"lo", "default"} {
		if slices.ContainsFunc(ips, netip.Addr.Is6) && sysctl(sysctlsIPv6+link+"/disable_ipv6") != "0" {
			return fmt.Errorf("the cluster uses IPv6, but it is disabled on this machine; "+
				"set net.ipv6.conf.%s.disable_ipv6=0 and boot without ipv6.disable=1", link)
		}
	}
	return nil
}

// forwarding keeps IP forwarding turned on.
type forwarding struct {
	advertised []string // the links that accepted router advertisements before forwarding began
}

// ensure turns on forwarding. uplinks maps each of the node's addresses to the name of its link. It stops at the first
// failure, and changed still reports whether it had turned anything on.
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
			// A file that cannot be read gives an empty value, and is written as if forwarding were off.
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

// keepAdvertisements raises accept_ra from 1 to 2. With a value of 1, turning on forwarding would delete the routes that
// a link has learned from router advertisements, and its addresses would expire later. A link whose settings cannot be
// read, or that has disappeared, is skipped.
func (f *forwarding) keepAdvertisements() error {
	if sysctl(sysctlsIPv6+"all/forwarding") == "0" {
		entries, err := os.ReadDir(sysctlsIPv6)
		if err != nil {
			return err
		}
		f.advertised = nil
		for _, e := range entries {
			link := e.Name()
			if slices.Contains([]string{"all", "default", "lo", overlayLink, wireguard.Link}, link) || isPodLink(link) {
				continue
			}
			if sysctl(sysctlsIPv6+link+"/forwarding") == "0" {
				f.advertised = append(f.advertised, link)
			}
		}
	}
	for _, link := range f.advertised {
		file := sysctlsIPv6 + link + "/accept_ra"
		if sysctl(file) != "1" {
			continue
		}
		if err := os.WriteFile(file, []byte("2"), 0o644); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
