package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/loadbalancer"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/keyring"
)

// Config describes a server. Its keys are those of the configuration file and the flags of holt server.
type Config struct {
	// Name is unique among the servers; by default the machine's host name.
	Name string
	// DataDir holds everything that the server keeps.
	DataDir string
	// Keyring is the file of the keys with which DataDir is encrypted; empty stands for keyring.File in DataDir. Elsewhere,
	// for example on a memory disk that a manager of secrets fills, a stolen DataDir tells nothing.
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
	// Version is that of the binary.
	Version string
	// HeartbeatTimeout is how long a server goes without word from the leader before it stands for election;
	// ElectionTimeout how long it then waits for votes, at least as long. The servers should agree on them. Both are
	// lower bounds, and grow after a false alarm.
	HeartbeatTimeout, ElectionTimeout time.Duration
	// DeadServerAfter is how long nobody must have heard of a server until the leader removes it; 0 is never. At least
	// MinVoters live voters must remain.
	DeadServerAfter time.Duration
	MinVoters       int

	// NoSites turns the built-in Ingresses, Gateways and ACME off. The servers should agree on it.
	NoSites bool
	// NoControllers turns the scheduler and all controllers off, for a restore drill. It has no flag.
	NoControllers bool

	// Authentication configures OIDC issuers and anonymous requests. The servers should agree on it.
	Authentication oidc.Options

	// AuditLog is where requests are recorded; without a path they are not. AuditPolicyFile says which and how much;
	// without it all are recorded, without their content.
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
	DefaultPort               = 6443
	DefaultDataDir            = "/var/lib/holt/server"
	DefaultClusterCIDR        = "10.42.0.0/16"
	DefaultServiceCIDR        = "10.43.0.0/16"
	DefaultClusterCIDRv6      = "fd00:42::/48"
	DefaultServiceCIDRv6      = "fd00:43::/112"
	DefaultUnreachableSeconds = 2
	DefaultSnapshotInterval   = 6 * time.Hour
	DefaultSnapshotKeep       = 8
	DefaultSnapshotS3Keep     = 28
	DefaultHeartbeatTimeout   = 400 * time.Millisecond
	DefaultElectionTimeout    = 400 * time.Millisecond
	DefaultDeadServerAfter    = time.Minute
	DefaultMinVoters          = 3
)

func (c *Config) validate() error {
	var errs error
	if msgs := validation.IsDNS1123Subdomain(c.Name); len(msgs) > 0 {
		errs = errors.Join(errs, fmt.Errorf("--name %q: %s", c.Name, msgs[0]))
	}
	if c.DataDir == "" {
		errs = errors.Join(errs, errors.New("--data-dir must name a folder"))
	}
	if c.Keyring == "" {
		c.Keyring = c.path(keyring.File)
	}
	if !dualstack.IsHost(c.Bind) {
		errs = errors.Join(errs, errors.New("--bind must be the address at which other nodes reach this server"))
	}
	if c.Port == 0 || c.GossipPort == 0 {
		errs = errors.Join(errs, errors.New("--port and --gossip-port must not be 0: others have to know them"))
	}
	if c.UnreachableSeconds < 0 {
		errs = errors.Join(errs, errors.New("--unreachable-seconds must not be negative"))
	}
	if c.SnapshotInterval < 0 || c.SnapshotInterval > 0 && c.SnapshotKeep < 1 {
		errs = errors.Join(errs, errors.New("--snapshot-interval must not be negative, and --snapshot-keep must be at least 1"))
	}
	if c.SnapshotS3 != "" && (c.SnapshotInterval == 0 || c.SnapshotS3Keep < 1) {
		errs = errors.Join(errs, errors.New("--snapshot-s3 needs a --snapshot-interval, and a --snapshot-s3-keep of at least 1"))
	}
	if c.SnapshotDir == "" {
		c.SnapshotDir = c.path("snapshots")
	}
	errs = errors.Join(errs, c.validateRanges(), c.validateGroup(), c.validateAudit(), c.validateClientAddresses(), validateLoadBalancers(c))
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

// Bounds of the timing of elections. Below the least, a busy machine loses its leader for nothing; above the most, a
// lost leader is missed for too long.
const (
	minHeartbeatTimeout = 100 * time.Millisecond
	maxElectionTimeout  = time.Minute
	minDeadServerAfter  = 10 * time.Second
)

func (c *Config) validateGroup() error {
	var errs error
	if c.HeartbeatTimeout < minHeartbeatTimeout || c.HeartbeatTimeout > maxElectionTimeout {
		errs = errors.Join(errs, fmt.Errorf("--heartbeat-timeout %s: it must be from %s to %s", c.HeartbeatTimeout,
			minHeartbeatTimeout, maxElectionTimeout))
	}
	if c.ElectionTimeout < c.HeartbeatTimeout || c.ElectionTimeout > maxElectionTimeout {
		errs = errors.Join(errs, fmt.Errorf("--election-timeout %s: it must be from --heartbeat-timeout to %s", c.ElectionTimeout,
			maxElectionTimeout))
	}
	if c.DeadServerAfter != 0 && c.DeadServerAfter < minDeadServerAfter {
		errs = errors.Join(errs, fmt.Errorf("--dead-server-after %s: it must be at least %s, or 0 for never", c.DeadServerAfter,
			minDeadServerAfter))
	}
	if c.MinVoters < 1 {
		errs = errors.Join(errs, fmt.Errorf("--min-voters %d: it must be at least 1", c.MinVoters))
	}
	return errs
}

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

// Domain is the cluster's DNS domain.
const Domain = "cluster.local"

// KubernetesAddress and DNSAddress are the numbers in the service range of the API's own Service and of the cluster's
// DNS.
const (
	KubernetesAddress = 1
	DNSAddress        = 10
)
