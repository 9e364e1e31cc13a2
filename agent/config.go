package agent

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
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
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/upgrade"
)

// Config describes an agent. Its keys are those of the configuration file and the flags of holt agent.
type Config struct {
	// Name is the node's; by default the machine's host name.
	Name string
	// DataDir holds images, the pods' state and the node's certificate. RunDir holds the files that a reboot may remove.
	DataDir, RunDir string
	// KubeletDir holds the pods' volumes and the drivers' sockets, and LogDir the pods' logs. Empty means a folder below DataDir.
	KubeletDir, LogDir string
	// NodeIP is the address at which other nodes reach this one.
	NodeIP netip.Addr
	// SecondaryNodeIP is the address of the other IP family in a dual-stack cluster; by default one of NodeIP's link.
	SecondaryNodeIP netip.Addr
	// Overlay says when other nodes' pods are reached over VXLAN. Empty means auto.
	Overlay network.Overlay
	// AllowedExternalIPs are the ranges in which Services' externalIPs are served.
	AllowedExternalIPs []string
	// WireGuard encrypts pod traffic to the nodes that have it too.
	WireGuard bool
	// WireGuardEndpoint is the IP address, with an optional port, at which they reach this node. Empty means NodeIP.
	WireGuardEndpoint string
	// GossipPort is the same on all nodes.
	GossipPort uint16
	// Join are base URLs of servers, Token admits the node. The token is needed once.
	Join  []string
	Token string
	// ImportDir is a folder of image archives that are imported at the start and when an image is missing.
	ImportDir string
	// Registries is the file of mirrors, credentials and certificates of registries. It need not exist.
	Registries string
	// Unused images are removed when the disk is ImageGCHigh percent full, until it is ImageGCLow percent full. An
	// ImageGCHigh of 100 turns that off. Images that are younger than ImageMinAge stay.
	ImageGCHigh, ImageGCLow int
	ImageMinAge             time.Duration
	// CgroupRoot is the cgroup under which pods are.
	CgroupRoot string
	// ResolvConf has the resolvers for names outside the cluster.
	ResolvConf string
	// AllowedUnsafeSysctls are kernel parameters that pods may set besides the safe ones. A name may end with * to
	// match a prefix.
	AllowedUnsafeSysctls []string
	// PodMaxPids limits the processes of each pod; zero or less does not.
	PodMaxPids int64
	// Runtimes maps the handler of a RuntimeClass to the path of an OCI runtime, such as crun.
	Runtimes map[string]string
	// StaticPods is the folder of the files of static pods. Empty means the folder manifests of DataDir.
	StaticPods string
	// Eviction has the thresholds at which pods are evicted.
	Eviction eviction.Settings
	// Shutdown is how long pods have to end when the machine goes down.
	Shutdown shutdown.Periods
	// SystemReserved is kept for the system and the agent, as RESOURCE=QUANTITY.
	SystemReserved []string
	// SitesMemoryLimit is a quantity that limits the process of sites. Empty means a quarter of the machine's memory.
	SitesMemoryLimit string
	// Version is this binary's.
	Version string

	Log *slog.Logger
	// Ready is called once, when the Node is registered and pods can run; nil does nothing.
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

func (c *Config) validate() error {
	var errs error
	if msgs := validation.IsDNS1123Subdomain(c.Name); len(msgs) > 0 {
		errs = errors.Join(errs, fmt.Errorf("--name %q: %s", c.Name, msgs[0]))
	}
	if !dualstack.IsHost(c.NodeIP) {
		errs = errors.Join(errs, errors.New("--node-ip must be the address at which other nodes reach this one"))
	}
	if ip := c.SecondaryNodeIP; ip.IsValid() && (!dualstack.IsHost(ip) || ip.Is4() == c.NodeIP.Is4()) {
		errs = errors.Join(errs, fmt.Errorf("--node-ip %s,%s: a pair must have one IPv4 and one IPv6 address that other nodes reach", c.NodeIP, ip))
	}
	if c.ImageGCLow < 1 || c.ImageGCLow >= c.ImageGCHigh || c.ImageGCHigh > 100 {
		errs = errors.Join(errs, fmt.Errorf("--image-gc-low-threshold %d must be below --image-gc-high-threshold %d, both from 1 to 100",
			c.ImageGCLow, c.ImageGCHigh))
	}
	if _, err := image.CheckRegistries(c.Registries); err != nil {
		errs = errors.Join(errs, fmt.Errorf("--registries: %w", err))
	}
	_, err := c.Eviction.Thresholds()
	_, wrong := node.ParseReserved(c.SystemReserved)
	_, wrongLimit := c.sitesMemory()
	c.Overlay = cmp.Or(c.Overlay, network.OverlayAuto)
	errs = errors.Join(errs, err, wrong, wrongLimit, c.Shutdown.Check(), c.Overlay.Validate(),
		c.validateFolders(), validateWireGuard(c), validateExternalIPs(c.AllowedExternalIPs))
	if len(c.Join) == 0 {
		errs = errors.Join(errs, errors.New("--join must name at least one server: https://HOST:6443"))
	}
	for name, program := range c.Runtimes {
		if info, err := os.Stat(program); !filepath.IsAbs(program) || err != nil || info.Mode()&0o111 == 0 {
			errs = errors.Join(errs, fmt.Errorf("--runtime %s=%s must name a program by its whole path", name, program))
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
	if !c.WireGuard {
		return errors.New("--wireguard-endpoint needs --wireguard")
	}
	if _, err := wireguard.ParseEndpoint(c.WireGuardEndpoint); err != nil {
		return fmt.Errorf("--wireguard-endpoint: %w", err)
	}
	return nil
}

func validateExternalIPs(ranges []string) error {
	for _, text := range ranges {
		if len(dualstack.ValidPrefixes(text)) == 0 {
			return fmt.Errorf("--allowed-external-ips: %q is no range: write it like 203.0.113.0/24, or 203.0.113.7/32", text)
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
		err = errors.New("--system-reserved and --eviction-hard leave nothing of the node's processors or memory for pods")
	}
	return capacity, allocatable, err
}
