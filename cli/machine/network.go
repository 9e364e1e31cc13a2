package machine

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/linux/netdump"
)

// What marks the agent's routes, rules and links. See agent/network.
const (
	RouteProtocol = 72
	RouteTable    = 7200
	OverlayLink   = "vx-holt"
)

// Network is the state of the calling thread's network namespace.
type Network struct {
	Links     []netlink.Link
	Addresses []netlink.Addr
	Routes    []netlink.Route // of all tables
	Rules     []netlink.Rule
}

// ReadNetwork reads both IP families. If it returns an error, the result holds whatever could be read.
func ReadNetwork() (Network, error) {
	links, linkErr := netdump.Links()
	addresses, err := netdump.Addresses(netlink.FAMILY_ALL)
	n := Network{Links: links, Addresses: addresses}
	err = errors.Join(linkErr, err)
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		rules, ruleErr := netdump.Rules(family)
		// A family that the kernel does not support has nothing to read, which is not an error.
		if errors.Is(ruleErr, unix.EAFNOSUPPORT) {
			continue
		}
		routes, routeErr := netdump.Routes(family)
		n.Routes = append(n.Routes, routes...)
		n.Rules = append(n.Rules, rules...)
		err = errors.Join(err, routeErr, ruleErr)
	}
	if err != nil {
		return n, fmt.Errorf("read links, routes and rules: %w", err)
	}
	return n, nil
}

// IsAgentLink reports whether an agent made the link. The links of local clusters have shorter names.
func IsAgentLink(l netlink.Link) bool {
	name := l.Attrs().Name
	// The pattern is valid, so there is no error.
	ofPod, _ := regexp.MatchString(`^holt[0-9a-f]{11}$`, name)
	isPodLink := ofPod && l.Type() == "veth"
	return isPodLink || name == OverlayLink || name == wireguard.Link
}

// IsAgentRule reports whether an agent made the policy rule.
func IsAgentRule(r netlink.Rule) bool {
	return r.Protocol == RouteProtocol || r.Table == RouteTable && r.Mark == network.LocalMark
}
