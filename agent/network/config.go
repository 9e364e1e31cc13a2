package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/dualstack"
)

// OverlayAnnotation is the annotation by which a Node tells its peers its Overlay.
const OverlayAnnotation = "holt.dev/overlay"

// Overlay says when pod subnets of other nodes are reached over VXLAN.
type Overlay string

const (
	// OverlayAuto uses VXLAN across routers, and where a probe finds that pod addresses are dropped. It is the default.
	OverlayAuto Overlay = "auto"
	// OverlayAlways uses it for every peer that can receive it.
	OverlayAlways Overlay = "always"
	// OverlayNever reports an error for peers that are reachable only over VXLAN.
	OverlayNever Overlay = "never"
)

// Validate accepts the three settings and the empty one, which means OverlayAuto.
func (o Overlay) Validate() error {
	switch o {
	case "", OverlayAuto, OverlayAlways, OverlayNever:
		return nil
	}
	return fmt.Errorf("--overlay must be \"auto\", \"always\" or \"never\", not %q", o)
}

// Config describes the node. Its four lists cover the same one or two IP families, with the primary family first. Only
// ClusterCIDRs may contain several ranges of one family.
type Config struct {
	Node         string
	NodeIPs      dualstack.Addrs    // addresses of this machine; peers route to them
	PodCIDRs     dualstack.Prefixes // this node's parts of ClusterCIDRs
	ClusterCIDRs dualstack.Prefixes // all pods of the cluster, until SetPodRanges
	ServiceCIDRs dualstack.Prefixes
	StateDir     string // created if it does not exist
	Overlay      Overlay
	// Inherit keeps the earlier agent's table and service ranges until TakeOver, so traffic still reaches its listeners.
	Inherit bool
	// MTU, unless zero, limits the size of the packets to other nodes.
	MTU int
	// WireGuardKey is the private key for traffic to other nodes. The zero key turns encryption off.
	WireGuardKey wireguard.Key
	// WireGuardOnDemand is set without the flag --wireguard. The key is then used only for the peers that need it.
	WireGuardOnDemand bool
	// Outside is set for an outside node. PublicEndpoint is where outside nodes reach this node's WireGuard, if they can.
	Outside        bool
	PublicEndpoint netip.AddrPort
	// PublicLinks are the links on which strangers must not use the node as a router.
	PublicLinks []PublicLink
	// PathsChanged is called when the result of PathProblems or PassedTrial may have changed. The caller should then repeat SetPeers,
	// which may choose another relay. It must not block, and may be nil.
	PathsChanged func()
	// AddressesChanged is called when the result of Addresses may have changed. It must not block, and may be nil.
	AddressesChanged func()
	// Warn records an Event on the Node about a problem that an administrator has to fix. It may be nil.
	Warn func(reason, message string)
}

// stack is the part of Config for one IP family.
type stack struct {
	nodeIP           netip.Addr
	subnet, services netip.Prefix
}

func (c Config) hasKey() bool { return c.WireGuardKey != wireguard.Key{} }

func (c Config) alwaysEncrypts() bool { return c.hasKey() && !c.WireGuardOnDemand }

func (c Config) stacks() []stack {
	var stacks []stack
	for _, ip := range c.NodeIPs {
		stacks = append(stacks, stack{ip, c.PodCIDRs.For(ip), c.ServiceCIDRs.For(ip)})
	}
	return stacks
}

func (c Config) validate() error {
	onePerFamily := len(c.NodeIPs) == 1 || (len(c.NodeIPs) == 2 && c.NodeIPs[0].Is4() != c.NodeIPs[1].Is4())
	lacksNodeIP := func(r netip.Prefix) bool { return !c.NodeIPs.For(r.Addr()).IsValid() }
	if !onePerFamily || slices.ContainsFunc(c.ClusterCIDRs, lacksNodeIP) {
		return fmt.Errorf("network: the node needs one address for each IP family in the pod ranges %q, but its addresses are %q", c.ClusterCIDRs, c.NodeIPs)
	}
	for _, s := range c.stacks() {
		if err := s.validate(c.ClusterCIDRs); err != nil {
			return fmt.Errorf("network: %w", err)
		}
	}
	if c.StateDir == "" {
		return errors.New("network: no state directory is configured")
	}
	return c.Overlay.Validate()
}

func (s stack) validate(pods dualstack.Prefixes) error {
	if !s.subnet.IsValid() {
		return fmt.Errorf("the Node has no %s subnet in spec.podCIDRs; delete the Node and restart the agent", dualstack.Family(s.nodeIP))
	}
	for name, p := range map[string]netip.Prefix{"pod subnet": s.subnet, "pod range": pods.For(s.nodeIP), "service range": s.services} {
		if !p.IsValid() || p != p.Masked() {
			return fmt.Errorf("the %s must be an %s prefix without host bits, not %q", name, dualstack.Family(s.nodeIP), p)
		}
	}
	switch {
	case !pods.Covers(s.subnet):
		return fmt.Errorf("the pod subnet %s is not in the pod ranges %s", s.subnet, pods)
	case slices.ContainsFunc(pods, s.services.Overlaps):
		return fmt.Errorf("the service range %s overlaps the pod ranges %s", s.services, pods)
	case s.services.Contains(s.nodeIP) || pods.Contains(s.nodeIP):
		return fmt.Errorf("the node's address %s is inside a pod or service range; choose different ranges", s.nodeIP)
	}
	return nil
}

// familyOf returns the kernel's number for the family of an address.
func familyOf(a netip.Addr) int {
	if a.Is6() {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

// nameFor returns the name of a set, chain or file that exists once for each family.
func nameFor(name string, like netip.Addr) string {
	if like.Is6() {
		return name + "6"
	}
	return name
}

// outermost returns the ranges that are not contained in another range, masked and sorted.
func outermost(ranges []netip.Prefix) []netip.Prefix {
	var out []netip.Prefix
	for _, p := range slices.SortedFunc(slices.Values(ranges), netip.Prefix.Compare) {
		if len(out) == 0 || !within(out[len(out)-1], p) {
			out = append(out, p.Masked())
		}
	}
	return out
}

func within(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}
