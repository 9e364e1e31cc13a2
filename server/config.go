package server

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/internal/contract/loadbalancer"
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/console/port"
	"github.com/holt-project/holt/server/controllers/portclaim"
)

// Config describes a server. Its keys are those of the configuration file and the flags of holt server.
type Config struct {
	// Name is unique among the servers; by default the machine's host name.
	Name string
	// DataDir holds everything that the server keeps.
	DataDir string
	// Keyring is the file of the keys that encrypt DataDir; by default keyring.File in DataDir. If the file is elsewhere,
	// for example on a tmpfs that a secret manager fills, a stolen DataDir cannot be decrypted.
	Keyring string
	// Bind is the address at which clients and other nodes reach the server.
	Bind netip.Addr
	Port uint16
	// VirtualIP is an address of the API that one live server holds. The zero value means that there is none.
	VirtualIP netip.Addr
	// TLSSANs are further DNS names and IP addresses for the server's certificate.
	TLSSANs []string
	// GossipPort is the same on all servers.
	GossipPort uint16
	// Join are base URLs of servers of the cluster to join with Token; empty to begin a new cluster.
	Join  []string
	Token string
	// ClusterCIDR is the range of pod addresses, ServiceCIDR that of Services. They are set when the cluster begins.
	ClusterCIDR, ServiceCIDR netip.Prefix
	// SecondaryClusterCIDR and SecondaryServiceCIDR are ranges of the other IP family. They make the cluster dual-stack.
	SecondaryClusterCIDR, SecondaryServiceCIDR netip.Prefix
	// LoadBalancerRanges have the addresses for Services of the type LoadBalancer. NoLoadBalancers leaves these Services
	// to other programs.
	LoadBalancerRanges []loadbalancer.Range
	NoLoadBalancers    bool
	// UnreachableSeconds is how long replicas that can run elsewhere stay on a lost node by default.
	UnreachableSeconds int64
	// SnapshotInterval is the time between two scheduled snapshots, of which the newest SnapshotKeep stay in SnapshotDir,
	// by default the folder snapshots in DataDir. An interval of 0 makes none.
	SnapshotInterval time.Duration
	SnapshotKeep     int
	SnapshotDir      string
	// SnapshotS3, unless empty, is the s3:// folder in the store S3 that gets copies. The newest SnapshotS3Keep stay.
	SnapshotS3     string
	SnapshotS3Keep int
	S3             s3.Config
	// SnapshotS3Images makes the leader copy the pushed images to SnapshotS3 too.
	SnapshotS3Images bool
	// ImageQuota bounds the bytes of pushed images on this server; 0 refuses them. They leave ImageReserve bytes of the disk free.
	ImageQuota, ImageReserve int64
	// Version is that of the binary.
	Version string
	// HeartbeatTimeout is how long a server waits for a message of the leader before it starts an election.
	// ElectionTimeout is how long it then waits for votes, and must not be shorter. The servers should agree on them.
	// Both are lower bounds, and grow after a false alarm.
	HeartbeatTimeout, ElectionTimeout time.Duration
	// DeadServerAfter is how long a server must be silent before the leader removes it; 0 is never. At least
	// MinVoters live voters must remain.
	DeadServerAfter time.Duration
	MinVoters       int

	// NoSites turns the built-in Ingresses, Gateways and ACME off. The servers should agree on it.
	NoSites bool
	// NoHistory makes the server keep no changes and no metrics, and serve no logs of deleted pods.
	NoHistory bool
	// NoControllers turns the scheduler and all controllers off, for a restore drill. It has no flag.
	NoControllers bool

	// Authentication configures OIDC issuers and anonymous requests. The servers should agree on it.
	Authentication oidc.Options
	// Console configures the console's port. The servers should agree on it.
	Console port.Options

	// AuditLog is the file that records requests; an empty path turns the audit log off. AuditPolicyFile selects the
	// requests and their level. Without a policy all requests are recorded, without their bodies.
	AuditPolicyFile string
	AuditLog        audit.File

	Log *slog.Logger
	// Ready is called once, when the server serves and knows a leader; nil does nothing.
	Ready func()
	// Upgrades lets holt upgrade replace the binary of the process. It may be nil.
	Upgrades *upgrade.Process
}

// Defaults of Config.
const (
	DefaultPort               = ports.API
	DefaultDataDir            = "/var/lib/holt/server"
	DefaultClusterCIDR        = "10.42.0.0/16"
	DefaultServiceCIDR        = "10.43.0.0/16"
	DefaultClusterCIDRv6      = "fd00:42::/48"
	DefaultServiceCIDRv6      = "fd00:43::/112"
	DefaultUnreachableSeconds = 2
	DefaultSnapshotInterval   = 6 * time.Hour
	DefaultSnapshotKeep       = 8
	DefaultSnapshotS3Keep     = 28
	DefaultImageQuota         = 20 << 30
	DefaultImageReserve       = 2 << 30
	DefaultHeartbeatTimeout   = 400 * time.Millisecond
	DefaultElectionTimeout    = 400 * time.Millisecond
	DefaultDeadServerAfter    = time.Minute
	DefaultMinVoters          = 3
)

// Domain is the cluster's DNS domain.
const Domain = "cluster.local"

// KubernetesAddress and DNSAddress are the numbers in the service range of the API's own Service and of the cluster's
// DNS.
const (
	KubernetesAddress = 1
	DNSAddress        = 10
)

// Issuer is the issuer of service account tokens: the API, by the name that pods use.
const Issuer = "https://kubernetes.default.svc." + Domain

// AgentPort is where agents serve streams.
const AgentPort = ports.Kubelet

// The files of a server's data folder. The content of raftDir belongs to package consensus.
const (
	identityDir     = "tls"
	raftDir         = "raft"
	gossipKeyFile   = "gossip.key"
	bootstrapFile   = "bootstrap.json"
	serverTokenFile = "server-token"
	agentTokenFile  = "agent-token"
	clusterFile     = "cluster.json"
	kubeconfigFile  = "admin.kubeconfig"
)

func (c *Config) address() string {
	return netip.AddrPortFrom(c.Bind, c.Port).String()
}

func (c *Config) url() string { return "https://" + c.address() }

func (c *Config) path(parts ...string) string {
	return filepath.Join(append([]string{c.DataDir}, parts...)...)
}

// serviceAddress is the n-th address of the service range.
func (c *Config) serviceAddress(n int) netip.Addr {
	a := c.ServiceCIDR.Masked().Addr()
	for range n {
		a = a.Next()
	}
	return a
}

func (c *Config) clusterCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ClusterCIDR, c.SecondaryClusterCIDR)
}

func (c *Config) serviceCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ServiceCIDR, c.SecondaryServiceCIDR)
}

// setRanges replaces the ranges of the flags with those of an existing cluster.
func (c *Config) setRanges(agreed join.Cluster) {
	c.ClusterCIDR = agreed.ClusterCIDR
	c.SecondaryClusterCIDR = agreed.SecondaryClusterCIDR
	c.ServiceCIDR = agreed.ServiceCIDR
	c.SecondaryServiceCIDR = agreed.SecondaryServiceCIDR
}

// agreed returns the settings that all nodes share. Flags set them for a new cluster; afterwards the data folder does.
func (c *Config) agreed() join.Cluster {
	return join.Cluster{ClusterCIDR: c.ClusterCIDR, ServiceCIDR: c.ServiceCIDR,
		SecondaryClusterCIDR: c.SecondaryClusterCIDR, SecondaryServiceCIDR: c.SecondaryServiceCIDR,
		DNS: c.serviceAddress(DNSAddress), Domain: Domain}
}

// clientURL is the URL in the kubeconfig's default context.
func (c *Config) clientURL() string {
	if c.VirtualIP.IsValid() {
		return "https://" + netip.AddrPortFrom(c.VirtualIP, c.Port).String()
	}
	return c.url()
}

// subject has all names and addresses under which clients reach this server.
func (c *Config) subject() pki.Subject {
	s := membership.ServerSubject(c.Name, c.Bind, c.serviceAddress(KubernetesAddress))
	if c.VirtualIP.IsValid() {
		s.IPs = append(s.IPs, c.VirtualIP.AsSlice())
	}
	for _, name := range c.TLSSANs {
		if ip, err := netip.ParseAddr(name); err == nil {
			s.IPs = append(s.IPs, ip.AsSlice())
		} else {
			s.DNS = append(s.DNS, name)
		}
	}
	return s
}

// reservedPorts lists the ports of servers and agents. An agent beside a server gossips on the next port.
func reservedPorts(c *Config) portclaim.Reserved {
	return portclaim.Reserved{int32(c.Port), int32(c.GossipPort), int32(c.GossipPort) + 1, ports.Kubelet, ports.VXLAN, ports.WireGuard}
}
