package server

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
)

// validate reports all errors at once. It also sets the default paths, and turns the entries of Join into URLs.
func (c *Config) validate() error {
	var errs error
	if msgs := validation.IsDNS1123Subdomain(c.Name); len(msgs) > 0 {
		errs = errors.Join(errs, fmt.Errorf("--name %q: %s", c.Name, msgs[0]))
	}
	if c.DataDir == "" {
		errs = errors.Join(errs, errors.New("--data-dir must not be empty"))
	}
	if c.Keyring == "" {
		c.Keyring = c.dir().Keyring()
	}
	if !dualstack.IsHost(c.Bind) {
		errs = errors.Join(errs, errors.New("--bind must be the address at which other nodes reach this server"))
	}
	if c.Port == 0 || c.GossipPort == 0 {
		errs = errors.Join(errs, errors.New("--port and --gossip-port must not be 0, because other nodes need to know them"))
	}
	if c.UnreachableSeconds < 0 {
		errs = errors.Join(errs, errors.New("--unreachable-seconds must not be negative"))
	}
	if c.SnapshotDir == "" {
		c.SnapshotDir = c.path("snapshots")
	}
	errs = errors.Join(errs, c.ranges().Validate(c.Bind), c.validateGroup(), c.validateAudit(), c.validateClientAddresses(), c.validateNetwork(),
		c.validateLoadBalancers(), c.validateBackups(), c.Console.Validate(), c.validateFloatingIP())
	c.Join = slices.Clone(c.Join)
	for i, s := range c.Join {
		// An invalid entry is overwritten too, which is harmless because the configuration is then rejected.
		url, err := join.URL(s)
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("--join: %w", err))
		}
		c.Join[i] = url
	}
	return errs
}

// Bounds of the timing of elections. With a shorter timeout a busy machine causes needless elections. With a longer
// timeout the cluster stays without a leader for too long.
const (
	minHeartbeatTimeout = 100 * time.Millisecond
	maxElectionTimeout  = time.Minute
	minDeadServerAfter  = 10 * time.Second
)

func (c *Config) validateGroup() error {
	var errs error
	if c.HeartbeatTimeout < minHeartbeatTimeout || c.HeartbeatTimeout > maxElectionTimeout {
		errs = errors.Join(errs, fmt.Errorf("--heartbeat-timeout %s: must be between %s and %s", c.HeartbeatTimeout,
			minHeartbeatTimeout, maxElectionTimeout))
	}
	if c.ElectionTimeout < c.HeartbeatTimeout || c.ElectionTimeout > maxElectionTimeout {
		errs = errors.Join(errs, fmt.Errorf("--election-timeout %s: must be between --heartbeat-timeout and %s", c.ElectionTimeout,
			maxElectionTimeout))
	}
	if c.DeadServerAfter != 0 && c.DeadServerAfter < minDeadServerAfter {
		errs = errors.Join(errs, fmt.Errorf("--dead-server-after %s: must be at least %s, or 0 for never", c.DeadServerAfter,
			minDeadServerAfter))
	}
	if c.MinVoters < 1 {
		errs = errors.Join(errs, fmt.Errorf("--min-voters %d: must be at least 1", c.MinVoters))
	}
	return errs
}

func (c *Config) validateClientAddresses() error {
	var errs error
	if ip := c.VirtualIP; ip.IsValid() && (!dualstack.IsHost(ip) || ip.Is4() != c.Bind.Is4() || ip == c.Bind) {
		errs = fmt.Errorf("--virtual-ip %s: must be an unused address in the same network as the --bind address", ip)
	}
	for _, name := range c.TLSSANs {
		if _, err := netip.ParseAddr(name); err != nil && len(validation.IsDNS1123Subdomain(name)) > 0 {
			errs = errors.Join(errs, fmt.Errorf("--tls-san %q: must be an IP address or a lowercase DNS name, without a scheme or port", name))
		}
	}
	return errs
}

// validateNetwork checks the external address and the encryption, and sets the default of the latter.
func (c *Config) validateNetwork() error {
	var errs error
	c.PodEncryption = cmp.Or(c.PodEncryption, nodenet.EncryptAuto)
	if err := c.PodEncryption.Validate(); err != nil {
		errs = fmt.Errorf("--pod-encryption: %w", err)
	}
	if ip := c.ExternalIP; ip.IsValid() && (!ip.IsGlobalUnicast() || !dualstack.IsHost(ip) || ip.Is4() != c.Bind.Is4()) {
		errs = errors.Join(errs, fmt.Errorf("--node-external-ip %s: must be the machine's public address, in the same IP family as --bind", ip))
	}
	if c.ExternalAPI && !c.ExternalIP.IsValid() {
		errs = errors.Join(errs, errors.New("--external-api needs --node-external-ip on the server itself, and not only in its agent's configuration"))
	}
	return errs
}

// validateAudit rejects settings that would silently record nothing.
func (c *Config) validateAudit() error {
	l := c.AuditLog
	switch {
	case c.AuditPolicyFile != "" && l.Path == "":
		return errors.New("--audit-policy-file requires --audit-log-path, the file to write the log to")
	case l.MaxSize < 0 || l.MaxBackup < 0 || l.MaxAge < 0:
		return fmt.Errorf("--audit-log-maxsize %d, --audit-log-maxbackup %d and --audit-log-maxage %d must not be negative",
			l.MaxSize, l.MaxBackup, l.MaxAge)
	}
	return nil
}

func (c *Config) validateLoadBalancers() error {
	if err := loadbalancer.CheckOverlap(c.LoadBalancerRanges, slices.Concat(c.clusterCIDRs(), c.serviceCIDRs())); err != nil {
		return fmt.Errorf("--load-balancer-range: %w", err)
	}
	return nil
}

func (c *Config) validateBackups() error {
	var errs error
	if c.SnapshotInterval < 0 || c.SnapshotInterval > 0 && c.SnapshotKeep < 1 {
		errs = errors.New("--snapshot-interval must not be negative, and --snapshot-keep must be at least 1")
	}
	if c.SnapshotS3Images && c.SnapshotS3 == "" && c.BackupTo == "" {
		errs = errors.Join(errs, errors.New("--snapshot-s3-images requires --snapshot-s3"))
	}
	flag, address := c.backupAddress()
	if address != "" && (c.SnapshotInterval == 0 || c.SnapshotS3Keep < 1) {
		errs = errors.Join(errs, fmt.Errorf("%s requires a nonzero --snapshot-interval, and --snapshot-s3-keep must be at least 1", flag))
	}
	if c.BackupTo == "" {
		return errs
	}
	if c.SnapshotS3 != "" && c.SnapshotS3 != c.BackupTo {
		errs = errors.Join(errs, errors.New("--backup-to includes what --snapshot-s3 does, so they cannot have different values: remove --snapshot-s3"))
	}
	if !strings.Contains(c.BackupTo, "://") && !filepath.IsAbs(c.BackupTo) {
		errs = errors.Join(errs, fmt.Errorf("--backup-to %q: must be s3://BUCKET/PREFIX, or the absolute path of a directory", c.BackupTo))
	}
	return errors.Join(errs, c.VolumeBackups.Validate())
}
