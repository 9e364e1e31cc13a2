package agent

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/upgrade"
)

// Config describes an agent. Its keys are those of the configuration file and the flags of holt agent.
type Config struct {
	// Name is the node's name. It defaults to the machine's hostname.
	Name string
	// DataDir holds images, the pods' state and the node's certificate. RunDir holds the files that a reboot may remove.
	DataDir, RunDir string
	// KubeletDir holds the pods' volumes and the drivers' sockets, and LogDir the pods' logs. Empty means a directory below
	// DataDir.
	KubeletDir, LogDir string
	// NodeIP is the address at which other nodes reach this one.
	NodeIP netip.Addr
	// SecondaryNodeIP is the node's address in the other IP family of a dual-stack cluster. It defaults to an address on
	// the same network interface as NodeIP.
	SecondaryNodeIP netip.Addr
	// ExternalIP is the machine's public address, on another interface or behind 1:1 NAT. SecondaryExternalIP is one of the other IP
	// family. Both may be the zero value.
	ExternalIP, SecondaryExternalIP netip.Addr
	// Outside says whether the node is outside the servers' network: auto, always or never. Empty means auto.
	Outside string
	// MTU, unless zero, limits the size of the packets that carry pod traffic to other nodes.
	MTU int
	// Overlay says when other nodes' pods are reached over VXLAN. Empty means auto.
	Overlay network.Overlay
	// AllowedExternalIPs are the ranges in which Services' externalIPs are served.
	AllowedExternalIPs []string
	// WireGuard encrypts pod traffic to the nodes that have also enabled it.
	WireGuard bool
	// WireGuardEndpoint is the IP address, with an optional port, at which other nodes reach its WireGuard. Empty means NodeIP.
	WireGuardEndpoint string
	// GossipPort is the same on all nodes.
	GossipPort uint16
	// Join lists the base URLs of servers. Token admits the node to the cluster, and is only needed for the first start.
	Join  []string
	Token string
	// ImportDir is a directory of image archives that are imported at the start and when an image is missing.
	ImportDir string
	// Registries is the path of the file that configures registry mirrors, credentials and certificates. The file is
	// optional.
	Registries string
	// Unused images are removed when the disk is ImageGCHigh percent full, until it is ImageGCLow percent full. An
	// ImageGCHigh of 100 turns that off. Images that are younger than ImageMinAge stay.
	ImageGCHigh, ImageGCLow int
	ImageMinAge             time.Duration
	// CgroupRoot is the parent cgroup of all pods.
	CgroupRoot string
	// ResolvConf is the path of the file that lists the resolvers for names outside the cluster.
	ResolvConf string
	// AllowedUnsafeSysctls are kernel parameters that pods may set besides the safe ones. A name may end with * to
	// match a prefix.
	AllowedUnsafeSysctls []string
	// PodMaxPids limits the number of processes in each pod. Zero or less means no limit.
	PodMaxPids int64
	// Runtimes maps the handler of a RuntimeClass to the path of an OCI runtime, such as crun.
	Runtimes map[string]string
	// StaticPods is the directory of static pod manifests. Empty means DataDir/manifests.
	StaticPods string
	// Eviction has the thresholds at which pods are evicted.
	Eviction eviction.Settings
	// Shutdown is how long pods have to terminate when the machine shuts down.
	Shutdown shutdown.Periods
	// SystemReserved lists the resources reserved for the system and the agent, as RESOURCE=QUANTITY.
	SystemReserved []string
	// SitesMemoryLimit is the memory limit of the site process, as a quantity. Empty means a quarter of the machine's
	// memory.
	SitesMemoryLimit string
	// Version is the version of this binary.
	Version string

	Log *slog.Logger
	// Ready is called once, when the Node is registered and pods can run. It may be nil.
	Ready func()
	// Upgrades lets holt upgrade replace the binary of the process. It may be nil.
	Upgrades *upgrade.Process

	paths nodepaths.Paths // set by Run
}

// Defaults of Config.
const (
	DefaultDataDir    = "/var/lib/holt/agent"
	DefaultRunDir     = "/run/holt"
	DefaultCgroupRoot = "/holt/pods"
	DefaultResolvConf = "/etc/resolv.conf"
	DefaultRegistries = "/etc/holt/registries.yaml"
	// The kubelet's defaults.
	DefaultImageGCHigh = 85
	DefaultImageGCLow  = 80
	DefaultImageMinAge = 2 * time.Minute
	// StreamPort is where an agent serves logs, streams and metrics.
	StreamPort = ports.Kubelet
)

// validate checks the configuration and normalizes some of its fields. It reports all problems together.
func (c *Config) validate() error {
	var errs error
	if msgs := validation.IsDNS1123Subdomain(c.Name); len(msgs) > 0 {
		errs = errors.Join(errs, fmt.Errorf("--name %q: %s", c.Name, msgs[0]))
	}
	if !dualstack.IsHost(c.NodeIP) {
		errs = errors.Join(errs, errors.New("--node-ip must be the address at which other nodes reach this one"))
	}
	if ip := c.SecondaryNodeIP; ip.IsValid() && (!dualstack.IsHost(ip) || ip.Is4() == c.NodeIP.Is4()) {
		errs = errors.Join(errs, fmt.Errorf("--node-ip %s,%s: pass one IPv4 and one IPv6 address, both reachable from other nodes", c.NodeIP, ip))
	}
	if c.ImageGCLow < 1 || c.ImageGCLow >= c.ImageGCHigh || c.ImageGCHigh > 100 {
		errs = errors.Join(errs, fmt.Errorf("--image-gc-low-threshold %d must be below --image-gc-high-threshold %d, and both must be between 1 and 100",
			c.ImageGCLow, c.ImageGCHigh))
	}
	if _, err := image.CheckRegistries(c.Registries); err != nil {
		errs = errors.Join(errs, fmt.Errorf("--registries: %w", err))
	}
	// Only the errors matter here. The values are parsed again where they are used.
	_, evictionErr := c.Eviction.Thresholds()
	_, reservedErr := node.ParseReserved(c.SystemReserved)
	_, sitesMemoryErr := c.sitesMemory()
	c.Overlay = cmp.Or(c.Overlay, network.OverlayAuto)
	errs = errors.Join(errs, evictionErr, reservedErr, sitesMemoryErr, c.Shutdown.Check(), c.Overlay.Validate(),
		c.validateDirs(), validateWireGuard(c), c.validateNetwork(), validateExternalIPs(c.AllowedExternalIPs))
	if len(c.Join) == 0 {
		errs = errors.Join(errs, errors.New("--join must list at least one server, such as https://HOST:6443"))
	}
	for name, program := range c.Runtimes {
		if info, err := os.Stat(program); !filepath.IsAbs(program) || err != nil || info.Mode()&0o111 == 0 {
			errs = errors.Join(errs, fmt.Errorf("--runtime %s=%s must be the absolute path of an executable", name, program))
		}
	}
	c.Join = slices.Clone(c.Join)
	for i, s := range c.Join {
		url, err := join.URL(s)
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("--join: %w", err))
		}
		c.Join[i] = url
	}
	return errs
}

func validateWireGuard(c *Config) error {
	if c.WireGuardEndpoint == "" {
		return nil
	}
	if _, err := wireguard.ParseEndpoint(c.WireGuardEndpoint); err != nil {
		return fmt.Errorf("--wireguard-endpoint: %w", err)
	}
	return nil
}

// minMTU leaves a pod enough room behind the headers of a tunnel.
const minMTU = 1280

func (c *Config) validateNetwork() error {
	var errs error
	external := c.externalIPs()
	isUnusable := func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() || !dualstack.IsHost(ip) }
	if slices.ContainsFunc(external, isUnusable) || len(external) == 2 && external[0].Is4() == external[1].Is4() {
		errs = fmt.Errorf("--node-external-ip %s: pass the machine's public address, or one of each IP family", external)
	}
	c.Outside = cmp.Or(c.Outside, outsideAuto)
	if c.Outside != outsideAuto && c.Outside != outsideAlways && c.Outside != outsideNever {
		errs = errors.Join(errs, fmt.Errorf("--outside must be auto, always or never, not %q", c.Outside))
	}
	if c.MTU != 0 && (c.MTU < minMTU || c.MTU > math.MaxUint16) {
		errs = errors.Join(errs, fmt.Errorf("--mtu %d: must be between %d and %d, or 0 for the MTU of the node's interface", c.MTU, minMTU, math.MaxUint16))
	}
	return errs
}

// checkExternalIPs rejects an external address in one of the ranges that the cluster keeps for pods and Services.
func (c *Config) checkExternalIPs(cluster join.Cluster) error {
	for _, ip := range c.externalIPs() {
		if cluster.ClusterCIDRs().Contains(ip) || cluster.ServiceCIDRs().Contains(ip) {
			return fmt.Errorf("--node-external-ip %s is inside the cluster's pod or service range; pass the machine's public address", ip)
		}
	}
	return nil
}

func (c *Config) externalIPs() dualstack.Addrs {
	return slices.DeleteFunc(dualstack.Addrs{c.ExternalIP, c.SecondaryExternalIP}, func(ip netip.Addr) bool { return !ip.IsValid() })
}

func validateExternalIPs(ranges []string) error {
	for _, text := range ranges {
		if len(dualstack.ValidPrefixes(text)) == 0 {
			return fmt.Errorf("--allowed-external-ips: %q is not a CIDR range; use a form such as 203.0.113.0/24 or 203.0.113.7/32", text)
		}
	}
	return nil
}

func (c *Config) data(parts ...string) string {
	return filepath.Join(append([]string{c.DataDir}, parts...)...)
}

func (c *Config) staticPodDir() string { return cmp.Or(c.StaticPods, c.data("manifests")) }

// allocatable returns the capacity minus the system's reservation and the eviction thresholds. validate has checked both.
func (c *Config) allocatable(capacity corev1.ResourceList) corev1.ResourceList {
	reserved, _ := node.ParseReserved(c.SystemReserved)
	thresholds, _ := c.Eviction.Thresholds()
	return node.Allocatable(capacity, reserved, eviction.Kept(thresholds, capacity))
}

// resources measures the machine. It fails if no CPU or no memory is left for pods.
func (c *Config) resources() (capacity, allocatable corev1.ResourceList, err error) {
	if capacity, err = node.Capacity(c.DataDir); err != nil {
		return nil, nil, err
	}
	allocatable = c.allocatable(capacity)
	if allocatable.Cpu().IsZero() || allocatable.Memory().IsZero() {
		return nil, nil, errors.New("--system-reserved and --eviction-hard leave no CPU or no memory for pods")
	}
	return capacity, allocatable, nil
}
