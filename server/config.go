package server

import (
	"cmp"
	"log/slog"
	"net/netip"
	"time"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/cluster/credentials"
	"github.com/holt-project/holt/server/cluster/externalip"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/cluster/serverdir"
	"github.com/holt-project/holt/server/console/port"
	"github.com/holt-project/holt/server/controllers/portclaim"
)

// Config describes a server. Its keys are those of the configuration file and the flags of holt server.
type Config struct {
	// Name must be unique among the servers. It defaults to the machine's hostname.
	Name string
	// DataDir holds everything that the server keeps.
	DataDir string
	// Keyring is the file with the keys that encrypt DataDir. It defaults to keyring.File in DataDir. If you keep the file
	// elsewhere, for example on a tmpfs that a secret manager fills, a stolen DataDir cannot be decrypted.
	Keyring string
	// ClusterRecord is a file outside DataDir that records which cluster the server belongs to. While the file exists, the
	// server does not create a new cluster. If it is empty, the server keeps no record. It has no flag.
	ClusterRecord string
	// Bind is the address at which clients and other nodes reach the server.
	Bind netip.Addr
	Port uint16
	// VirtualIP is an address of the API that one live server holds. The zero value means that there is none.
	VirtualIP netip.Addr
	// FloatingIP is an address of the API that a provider routes to one server. FloatingIPHook is the program that points it to
	// this server. A server without a hook is never chosen.
	FloatingIP     netip.Addr
	FloatingIPHook string
	// ExternalIP is the machine's public address, on another interface or behind 1:1 NAT. It may be the zero value. If the machine
	// has that address, the API and the console listen on it only with ExternalAPI.
	ExternalIP  netip.Addr
	ExternalAPI bool
	// PodEncryption is recorded when the cluster is created. Empty means auto.
	PodEncryption nodenet.Encryption
	// TLSSANs are additional DNS names and IP addresses for the server's certificate.
	TLSSANs []string
	// GossipPort is the same on all servers.
	GossipPort uint16
	// Join lists the base URLs of servers in the cluster to join with Token. If it is empty, the server creates a new cluster.
	Join  []string
	Token string
	// ClusterCIDR is the range of pod addresses, and ServiceCIDR that of Services. They are fixed when the cluster is created.
	ClusterCIDR, ServiceCIDR netip.Prefix
	// SecondaryClusterCIDR and SecondaryServiceCIDR are ranges of the other IP family. They make the cluster dual-stack.
	SecondaryClusterCIDR, SecondaryServiceCIDR netip.Prefix
	// LoadBalancerRanges provide the addresses of LoadBalancer Services. NoLoadBalancers leaves these Services to another
	// implementation.
	LoadBalancerRanges []loadbalancer.Range
	NoLoadBalancers    bool
	// UnreachableSeconds is how long replicas that can run elsewhere stay on a lost node by default.
	UnreachableSeconds int64
	// SnapshotInterval is the time between scheduled snapshots, and 0 turns them off. The newest SnapshotKeep snapshots are
	// kept in SnapshotDir, which defaults to the directory snapshots in DataDir.
	SnapshotInterval time.Duration
	SnapshotKeep     int
	SnapshotDir      string
	// SnapshotS3 is an optional s3:// URL to which snapshots are copied, using the settings in S3. The newest SnapshotS3Keep
	// copies are kept.
	SnapshotS3     string
	SnapshotS3Keep int
	S3             s3.Config
	// SnapshotS3Images makes the leader copy the pushed images to SnapshotS3 too.
	SnapshotS3Images bool
	// BackupTo is an s3:// URL or a directory that receives the scheduled backups, the pushed images and the backups of all
	// volumes. It replaces SnapshotS3 and SnapshotS3Images. VolumeBackups has the further settings for volumes.
	BackupTo      string
	VolumeBackups volumebackup.Policy
	// ImageQuota limits the size of pushed images on this server, in bytes. If it is 0, pushes are rejected. ImageReserve is
	// how many bytes of the disk the images must leave free.
	ImageQuota, ImageReserve int64
	// Version is the version of the binary.
	Version string
	// HeartbeatTimeout is how long a server waits for a message from the leader before it starts an election.
	// ElectionTimeout is how long it then waits for votes, and must not be shorter. The servers should agree on them.
	// Both are lower bounds, and grow after a false alarm.
	HeartbeatTimeout, ElectionTimeout time.Duration
	// DeadServerAfter is how long a server must be unreachable before the leader removes it, or 0 for never. The leader does
	// so only if at least MinVoters live voters remain.
	DeadServerAfter time.Duration
	MinVoters       int

	// NoSites turns the built-in Ingresses, Gateways and ACME off. The servers should agree on it.
	NoSites bool
	// NoHistory turns off the history of changes and metrics, and the logs of deleted pods.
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
	// Ready is called once, when the server is serving requests and knows the leader. It may be nil.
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

// Issuer is the issuer of service account tokens. It is the URL at which pods reach the API.
const Issuer = "https://kubernetes.default.svc." + ranges.Domain

func (c *Config) address() string {
	return netip.AddrPortFrom(c.Bind, c.Port).String()
}

func (c *Config) url() string { return "https://" + c.address() }

func (c *Config) dir() serverdir.Dir { return serverdir.Dir(c.DataDir) }

func (c *Config) path(name string) string { return c.dir().Path(name) }

func (c *Config) ranges() ranges.Ranges {
	return ranges.Ranges{Pods: c.ClusterCIDR, SecondaryPods: c.SecondaryClusterCIDR,
		Services: c.ServiceCIDR, SecondaryServices: c.SecondaryServiceCIDR}
}

// SetRanges replaces the address ranges of the flags with those of an existing cluster.
func (c *Config) SetRanges(r ranges.Ranges) {
	c.ClusterCIDR = r.Pods
	c.SecondaryClusterCIDR = r.SecondaryPods
	c.ServiceCIDR = r.Services
	c.SecondaryServiceCIDR = r.SecondaryServices
}

func (c *Config) clusterCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ClusterCIDR, c.SecondaryClusterCIDR)
}

func (c *Config) serviceCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ServiceCIDR, c.SecondaryServiceCIDR)
}

func (c *Config) externalIP() externalip.Settings {
	return externalip.Settings{IP: c.ExternalIP, Bind: c.Bind, ServeAPI: c.ExternalAPI}
}

// self describes this server for package credentials.
func (c *Config) self() credentials.Server {
	return credentials.Server{
		Name:          c.Name,
		Dir:           c.dir(),
		Keyring:       cmp.Or(c.Keyring, c.dir().Keyring()),
		ClusterRecord: c.ClusterRecord,
		Bind:          c.Bind,
		Port:          c.Port,
		SharedIP:      c.sharedIP(),
		ExternalIP:    c.ExternalIP,
		TLSSANs:       c.TLSSANs,
		Ranges:        c.ranges(),
		Join:          c.Join,
		Token:         c.Token,
		Log:           c.Log,
	}
}

// RestoreTarget describes this server for a restore into its data directory.
func (c *Config) RestoreTarget() recovery.Target {
	flags := *c
	// holt server restore has no flags for these fields, and a restore does not use them.
	flags.GossipPort = ports.Gossip
	flags.MinVoters = DefaultMinVoters
	flags.HeartbeatTimeout = DefaultHeartbeatTimeout
	flags.ElectionTimeout = DefaultElectionTimeout
	validate := func(ofBackup ranges.Ranges) error {
		flags.SetRanges(ofBackup)
		return flags.validate()
	}
	return recovery.Target{Server: c.self(), Validate: validate, BackupTo: c.BackupTo, S3: c.S3}
}

// reservedPorts lists the ports of servers and agents. An agent on a server's machine gossips on GossipPort+1.
func reservedPorts(c *Config) portclaim.Reserved {
	return portclaim.Reserved{int32(c.Port), int32(c.GossipPort), int32(c.GossipPort) + 1, ports.Kubelet, ports.VXLAN, ports.WireGuard}
}
