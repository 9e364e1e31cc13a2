//go:build linux

package cli

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/terminal"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/console/port"
)

func newServer() *cobra.Command { return newServerCommand(nil) }

// newServerCommand returns holt server. If instead is not nil, the command passes its configuration to that function, and
// runs no server.
func newServerCommand(instead func(server.Config) error) *cobra.Command {
	var c server.Config
	var restore locationRestoreFlags
	var n nodeFlags
	var agentConfig string
	var balancers balancerFlags
	var withAgent, sites, history bool
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a server, which serves the API as a member of the cluster's Raft group",
		Long: `Run a server, which serves the API as a member of the cluster's Raft group.

Without --join, a server with an empty data directory starts a new cluster. It writes admin.kubeconfig to that
directory, along with server-token and agent-token, which other servers and agents use to join. These tokens
expire after a day, and the server replaces them twice a day. A server that has belonged to a cluster, according
to /etc/holt/server.cluster, refuses to start a new one.

With --agent, the machine also runs pods. Three such machines make a highly available cluster.

After the loss of every machine, --restore brings the cluster and its volumes back from --backup-to, and the
server then runs as usual. The command is safe to repeat, because the flag has no effect after that.`,
		Example: `  # Start a new cluster.
  sudo holt server --agent

  # Add a server to it.
  sudo holt server --agent --join https://10.0.0.11:6443 --token-file server-token

  # Restore a cluster that has lost every machine.
  sudo holt server --agent --backup-to /mnt/backups --restore keyring.json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			onCommandLine := restore.keysFile != ""
			if err := n.load(cmd); err != nil {
				return err
			}
			if restore.keysFile != "" && !onCommandLine {
				return errors.New("remove the key restore from the configuration file, where it could later create a second cluster, " +
					"and pass --restore on the command line")
			}
			if err := setServerAddresses(cmd, &n, &c); err != nil {
				return err
			}
			if c.Name, c.Token, err = n.resolve(c.DataDir); err != nil {
				return err
			}
			c.Join = n.join
			c.ClusterRecord = clusterRecordPath(n.config, c.DataDir)
			c.GossipPort = n.gossipPort
			c.Log = n.logger(cmd)
			c.Ready = n.markReady
			c.Version = version
			c.NoSites = !sites
			c.NoHistory = !history
			if err := balancers.apply(&c); err != nil {
				return err
			}
			if agentConfig != "" && !withAgent {
				return errors.New("--agent-config needs --agent")
			}
			if instead != nil {
				return instead(c)
			}
			if err := restore.run(cmd, c); err != nil {
				return err
			}
			if withAgent {
				return n.runServerWithAgent(cmd.Context(), c, agentConfig)
			}
			return n.runServer(cmd.Context(), c)
		},
	}
	cmd.AddCommand(newServerRecover(), newServerRestore())
	n.add(cmd, "bind", "address at which clients and other nodes reach this server")
	f := cmd.Flags()
	f.BoolVar(&withAgent, "agent", false, "also run an agent, with the server's name and address")
	f.BoolVar(&history, "history", true, "keep a history of changes (for a week), and of metrics and deleted pods' logs (for a day)")
	f.BoolVar(&sites, "sites", true, "serve Ingresses and Gateways on the nodes; must be the same on all servers")
	f.StringVar(&agentConfig, "agent-config", "",
		"YAML file that configures the agent started by --agent; its keys are the flags of holt agent")
	f.TextVar(&c.VirtualIP, "virtual-ip", netip.Addr{},
		"unused `address` in the servers' network; a healthy server takes it over and serves the API on it")
	f.BoolVar(&c.ExternalAPI, "external-api", false, "serve the API and the console on --node-external-ip too, if an interface has that address")
	f.StringVar((*string)(&c.PodEncryption), "pod-encryption", string(nodenet.EncryptAuto),
		"when to encrypt pod traffic with WireGuard: always, never or auto; \"auto\" does if a node uses a public address; only used when the cluster is created")
	f.TextVar(&c.FloatingIP, "floating-ip", netip.Addr{},
		"`address` that your provider can route to any server, which then serves the API on it; must be the same on all servers")
	f.StringVar(&c.FloatingIPHook, "floating-ip-hook", "", "executable `file`, owned by root, that points the floating IP to this machine")
	f.StringSliceVar(&c.TLSSANs, "tls-san", nil, "additional DNS names or addresses at which clients reach the API")
	f.StringVar(&c.DataDir, "data-dir", server.DefaultDataDir, "directory for all of the server's data")
	f.StringVar(&c.Keyring, "keyring", "", "file with the keys that encrypt data-dir (default: keyring.json in data-dir)")
	f.Uint16Var(&c.Port, "port", server.DefaultPort, "port for the API and for traffic between servers")
	f.String("cluster-cidr", server.DefaultClusterCIDR,
		"address range for pods; for dual-stack, one of each IP family, separated by a comma; only used when the cluster is created")
	f.String("service-cidr", server.DefaultServiceCIDR,
		"address range for Services; for dual-stack, one of each IP family, separated by a comma; only used when "+
			"the cluster is created")
	durationFlag(f, &c.HeartbeatTimeout, "heartbeat-timeout", server.DefaultHeartbeatTimeout,
		"how long a follower waits for an unresponsive leader before it starts an election; must be the same on all servers")
	durationFlag(f, &c.ElectionTimeout, "election-timeout", server.DefaultElectionTimeout,
		"how long an election waits for votes; must be at least --heartbeat-timeout, and the same on all servers")
	durationFlag(f, &c.DeadServerAfter, "dead-server-after", server.DefaultDeadServerAfter,
		"how long a server may be unresponsive before the leader removes it; 0 means never")
	f.IntVar(&c.MinVoters, "min-voters", server.DefaultMinVoters,
		"the leader removes a dead server only if at least this many live voting servers remain")
	f.Int64Var(&c.UnreachableSeconds, "unreachable-seconds", server.DefaultUnreachableSeconds,
		"default time that a node may be unreachable before its replicas are evicted, if they get no stand-in and can move without loss; other pods are evicted after 300 seconds")
	durationFlag(f, &c.SnapshotInterval, "snapshot-interval", server.DefaultSnapshotInterval,
		"time between scheduled backups to this server's disk; 0 turns them off")
	f.IntVar(&c.SnapshotKeep, "snapshot-keep", server.DefaultSnapshotKeep, "number of scheduled backups to keep on disk")
	f.StringVar(&c.SnapshotDir, "snapshot-dir", "", "directory for scheduled backups (default: the \"snapshots\" subdirectory of data-dir)")
	f.StringVar(&c.SnapshotS3, "snapshot-s3", "", "s3://BUCKET/PREFIX to copy scheduled backups to; --backup-to includes this")
	f.IntVar(&c.SnapshotS3Keep, "snapshot-s3-keep", server.DefaultSnapshotS3Keep, "number of this server's backups to keep in --backup-to or --snapshot-s3")
	addVolumeBackups(cmd, &c)
	restore.add(cmd)
	s3Flags(cmd, &c.S3)
	addImages(cmd, &c)
	balancers.add(cmd)
	addAudit(cmd, &c)
	addConsole(cmd, &c.Console)
	addOIDC(cmd, &c.Authentication)
	return cmd
}

// clusterRecordPath returns where a server records its cluster, or "" if it does not. configFile may be empty.
func clusterRecordPath(configFile, dataDir string) string {
	return clusterrecord.Path(configFile, filepath.Clean(dataDir) == server.DefaultDataDir)
}

// runServer runs a server without an agent.
func (n *nodeFlags) runServer(ctx context.Context, c server.Config) (err error) {
	if c.Upgrades, err = n.upgrades(c.DataDir, n.ready.Load); err != nil {
		return err
	}
	run := func(ctx context.Context) error { return server.Run(ctx, c) }
	return n.runAt(ctx, "--bind", c.DataDir, c.Bind, c.Upgrades, run)
}

// runServerWithAgent runs a server, and an agent as its child process. The two are upgraded together, so both must allow
// remote upgrades, and the machine only counts as ready when both are.
func (n *nodeFlags) runServerWithAgent(ctx context.Context, c server.Config, agentConfig string) error {
	agent, err := newLocalAgent(c, agentConfig, n.logLevel)
	if err != nil {
		return err
	}
	n.remoteUpgrade = n.remoteUpgrade && agent.remoteUpgrade
	bothReady := func() bool { return n.ready.Load() && agent.ready.Load() }
	if agent.server.Upgrades, err = n.upgrades(c.DataDir, bothReady); err != nil {
		return err
	}
	return n.runAt(ctx, "--bind", c.DataDir, c.Bind, agent.server.Upgrades, agent.runWithServer)
}

// addVolumeBackups adds the flags for the backups that include volumes.
func addVolumeBackups(cmd *cobra.Command, c *server.Config) {
	f := cmd.Flags()
	policy := &c.VolumeBackups
	defaults := volumebackup.DefaultPolicy
	f.StringVar(&c.BackupTo, "backup-to", "",
		"s3://BUCKET/PREFIX or directory to back up the cluster's state, pushed images and volumes to; must be the same on all servers")
	durationFlag(f, &policy.MaxPause, "backup-max-pause", defaults.MaxPause, "how long the backup of a volume may freeze its pods")
	durationFlag(f, &policy.KeepAll, "backup-keep-all", defaults.KeepAll, "how far back from a volume's newest backup to keep all of its backups")
	f.IntVar(&policy.KeepDaily, "backup-keep-daily", defaults.KeepDaily, "number of days for which to keep one backup of each volume")
	f.IntVar(&policy.KeepWeekly, "backup-keep-weekly", defaults.KeepWeekly, "number of weeks for which to keep one backup of each volume")
	durationFlag(f, &policy.MinInterval, "backup-min-interval", defaults.MinInterval, "shortest interval of backups that a namespace may set for itself")
	durationFlag(f, &policy.MaxInterval, "backup-max-interval", defaults.MaxInterval,
		"longest interval of backups that a namespace may set for itself; 0 also lets it turn them off")
	durationFlag(f, &policy.VerifyInterval, "backup-verify-interval", defaults.VerifyInterval,
		"how often the leader reads all backups of volumes and images back; 0 turns this off")
}

// addImages adds the flags for pushed images.
func addImages(cmd *cobra.Command, c *server.Config) {
	f := cmd.Flags()
	c.ImageQuota = server.DefaultImageQuota
	c.ImageReserve = server.DefaultImageReserve
	f.Var((*sizeFlag)(&c.ImageQuota), "image-quota", "disk space that pushed images may use on this server; 0 rejects all pushes")
	f.Var((*sizeFlag)(&c.ImageReserve), "image-reserve", "disk space that pushed images must leave free for the cluster's state")
	f.BoolVar(&c.SnapshotS3Images, "snapshot-s3-images", false,
		"also copy pushed images to --snapshot-s3; must be the same on all servers")
}

// addConsole adds the flags for the console's port.
func addConsole(cmd *cobra.Command, o *port.Options) {
	f := cmd.Flags()
	f.Uint16Var(&o.Port, "console-port", ports.Console,
		"port on which to serve the console once the console is enabled for the cluster; 0 turns it off")
	f.StringVar(&o.Host, "console-host", "",
		"DNS name to use in console links (default: the server's host in the user's kubeconfig)")
	f.StringVar(&o.TLSSecret, "console-tls-secret", "", "`NAMESPACE/NAME` of the console's TLS Secret (default: a self-signed certificate)")
	f.StringVar(&o.OIDC.ID, "console-oidc-client-id", "",
		"the console's OIDC client ID (default: the first audience of the first issuer)")
	f.StringVar(&o.OIDC.SecretFile, "console-oidc-client-secret-file", "",
		"file with the console's OIDC client secret (default: none, for a public client)")
	f.StringSliceVar(&o.OIDC.Scopes, "console-oidc-scopes", nil,
		"scopes that the console requests in addition to openid (default: email, profile and groups, if supported)")
}

// addAudit adds the flags for the audit log, which are the same as kube-apiserver's.
func addAudit(cmd *cobra.Command, c *server.Config) {
	f := cmd.Flags()
	f.StringVar(&c.AuditLog.Path, "audit-log-path", "",
		"file to write the audit log to, or - for standard output (default: no audit log)")
	f.StringVar(&c.AuditPolicyFile, "audit-policy-file", "",
		"file with an audit.k8s.io/v1 Policy that defines what is logged (default: one entry per request, without its body)")
	f.IntVar(&c.AuditLog.MaxSize, "audit-log-maxsize", audit.DefaultMaxSize, "size in MiB at which the audit log is rotated")
	f.IntVar(&c.AuditLog.MaxBackup, "audit-log-maxbackup", 0, "number of rotated audit logs to keep; 0 keeps all")
	f.IntVar(&c.AuditLog.MaxAge, "audit-log-maxage", 0, "number of days to keep rotated audit logs; 0 keeps them forever")
}

// nodeFlags are the flags that servers and agents have in common.
type nodeFlags struct {
	name, address, token, tokenFile, config, logLevel string
	externalIP                                        string
	join                                              []string
	gossipPort                                        uint16
	remoteUpgrade                                     bool
	ready                                             atomic.Bool
}

func (n *nodeFlags) add(cmd *cobra.Command, addressFlag, addressHelp string) {
	f := cmd.Flags()
	f.StringVar(&n.name, "name", "", "name of this node (default: the machine's hostname)")
	f.StringVar(&n.address, addressFlag, "", addressHelp+" (default: the address of the default route)")
	f.StringVar(&n.externalIP, "node-external-ip", "",
		"the machine's public address, if that is on another interface or behind 1:1 NAT; an agent takes one of each IP family")
	f.StringSliceVar(&n.join, "join", nil, "servers of the cluster to join, as https://HOST:6443")
	f.StringVar(&n.token, "token", "", "join token, which is only needed until the node has joined")
	f.StringVar(&n.tokenFile, "token-file", "", "file that contains the join token")
	f.Uint16Var(&n.gossipPort, "gossip-port", ports.Gossip,
		"TCP and UDP port for gossip; must be the same on all machines; an agent on a server's machine uses the next port")
	f.StringVar(&n.config, "config", "", "YAML file whose keys are the names of these flags; flags on the command line override the file")
	f.BoolVar(&n.remoteUpgrade, "remote-upgrade", true, "allow holt upgrade to replace the binary on this machine")
	f.StringVar(&n.logLevel, "log-level", "info", "log level: debug, info, warn or error")
}

// logger returns the node's logger, and makes it the process's default.
func (n *nodeFlags) logger(cmd *cobra.Command) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(strings.ToUpper(n.logLevel))); err != nil {
		level = slog.LevelInfo // unreachable after load, which rejects an invalid level
	}
	stderr := terminal.Unfiltered(cmd.ErrOrStderr()) // the handler escapes control characters itself
	log := slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: level}))
	slog.SetDefault(log)
	return log
}
