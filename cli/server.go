//go:build linux

package cli

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/audit"
	"github.com/holt-project/holt/server/console/port"
)

func newServer() *cobra.Command {
	var c server.Config
	var n nodeFlags
	var agentConfig string
	var balancers balancerFlags
	var withAgent, sites, history bool
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a server: a member of the cluster's Raft group that serves the API",
		Long: `Run a server: a member of the cluster's Raft group that serves the API.

Without --join a server with an empty data folder begins a new cluster. It leaves in its data folder
admin.kubeconfig, server-token and agent-token; with them other servers and agents join.

With --agent the machine runs pods too. Three such machines are a highly available cluster.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := n.load(cmd); err != nil {
				return err
			}
			if err := setServerAddresses(cmd, &n, &c); err != nil {
				return err
			}
			if c.Name, c.Token, err = n.resolve(); err != nil {
				return err
			}
			c.Join, c.GossipPort, c.Log, c.Ready = n.join, n.gossipPort, n.logger(cmd), n.markReady
			c.Version = version
			c.NoSites = !sites
			c.NoHistory = !history
			if err := balancers.apply(&c); err != nil {
				return err
			}
			if !withAgent {
				if agentConfig != "" {
					return errors.New("--agent-config needs --agent")
				}
				if c.Upgrades, err = n.upgrades(c.DataDir, n.ready.Load); err != nil {
					return err
				}
				return n.runAt(cmd.Context(), "--bind", c.DataDir, c.Bind, c.Upgrades, func(ctx context.Context) error { return server.Run(ctx, c) })
			}
			agent, err := newLocalAgent(c, agentConfig, n.logLevel)
			if err != nil {
				return err
			}
			n.remoteUpgrade = n.remoteUpgrade && agent.remoteUpgrade
			if agent.server.Upgrades, err = n.upgrades(c.DataDir, func() bool { return n.ready.Load() && agent.ready.Load() }); err != nil {
				return err
			}
			return n.runAt(cmd.Context(), "--bind", c.DataDir, c.Bind, agent.server.Upgrades, agent.runWithServer)
		},
	}
	cmd.AddCommand(newServerRecover(), newServerRestore())
	n.add(cmd, "bind", "address at which clients and other nodes reach this server")
	f := cmd.Flags()
	f.BoolVar(&withAgent, "agent", false, "run an agent too, with the server's name and address")
	f.BoolVar(&history, "history", true, "keep a week of changes, a day of metrics, and a day of deleted pods' logs")
	f.BoolVar(&sites, "sites", true, "serve Ingresses and Gateways on the nodes; the same on all servers")
	f.StringVar(&agentConfig, "agent-config", "", "YAML file whose keys are flags of holt agent, for the agent of --agent")
	f.TextVar(&c.VirtualIP, "virtual-ip", netip.Addr{}, "unused `address` in the servers' network at which a live server always answers")
	f.StringSliceVar(&c.TLSSANs, "tls-san", nil, "further DNS names or addresses under which clients reach the API")
	f.StringVar(&c.DataDir, "data-dir", server.DefaultDataDir, "folder of everything that the server keeps")
	f.StringVar(&c.Keyring, "keyring", "", "file of the keys with which data-dir is encrypted (default: keyring.json in data-dir)")
	f.Uint16Var(&c.Port, "port", server.DefaultPort, "port of the API and of the traffic between servers")
	f.String("cluster-cidr", server.DefaultClusterCIDR, "range of pod addresses, or one of each IP family with a comma; read only when the cluster is created")
	f.String("service-cidr", server.DefaultServiceCIDR, "range of Service addresses, or one of each IP family with a comma; read only when the cluster is created")
	f.DurationVar(&c.HeartbeatTimeout, "heartbeat-timeout", server.DefaultHeartbeatTimeout,
		"how long a follower waits for a silent leader before an election; the same on all servers")
	f.DurationVar(&c.ElectionTimeout, "election-timeout", server.DefaultElectionTimeout,
		"how long an election waits for votes, at least --heartbeat-timeout; the same on all servers")
	f.DurationVar(&c.DeadServerAfter, "dead-server-after", server.DefaultDeadServerAfter,
		"how long a server may be silent before the leader removes it; 0 for never")
	f.IntVar(&c.MinVoters, "min-voters", server.DefaultMinVoters,
		"how many live voters must remain when the leader removes a dead one")
	f.Int64Var(&c.UnreachableSeconds, "unreachable-seconds", server.DefaultUnreachableSeconds,
		"how long replicas that can run elsewhere stay on a lost node by default; other pods stay for 300 s")
	f.DurationVar(&c.SnapshotInterval, "snapshot-interval", server.DefaultSnapshotInterval, "time between scheduled backups on this server's disk; 0 for none")
	f.IntVar(&c.SnapshotKeep, "snapshot-keep", server.DefaultSnapshotKeep, "how many scheduled backups are kept on disk")
	f.StringVar(&c.SnapshotDir, "snapshot-dir", "", "folder of the scheduled backups (default: snapshots in data-dir)")
	f.StringVar(&c.SnapshotS3, "snapshot-s3", "", "s3://BUCKET/FOLDER that gets a copy of the scheduled backups")
	f.IntVar(&c.SnapshotS3Keep, "snapshot-s3-keep", server.DefaultSnapshotS3Keep, "how many of this server's backups are kept in S3")
	s3Flags(cmd, &c.S3)
	addImages(cmd, &c)
	balancers.add(cmd)
	addAudit(cmd, &c)
	addConsole(cmd, &c.Console)
	addOIDC(cmd, &c.Authentication)
	return cmd
}

// addImages adds the flags of pushed images.
func addImages(cmd *cobra.Command, c *server.Config) {
	f := cmd.Flags()
	c.ImageQuota = server.DefaultImageQuota
	c.ImageReserve = server.DefaultImageReserve
	f.Var((*sizeFlag)(&c.ImageQuota), "image-quota", "disk space that pushed images may take on this server; 0 refuses pushes")
	f.Var((*sizeFlag)(&c.ImageReserve), "image-reserve", "disk space that pushed images leave free for the cluster's state")
	f.BoolVar(&c.SnapshotS3Images, "snapshot-s3-images", false, "copy the pushed images to --snapshot-s3 too, unencrypted; the same on all servers")
}

// addConsole adds the flags of the console's port.
func addConsole(cmd *cobra.Command, o *port.Options) {
	f := cmd.Flags()
	f.Uint16Var(&o.Port, "console-port", ports.Console, "port of the console, if the cluster has opened it; 0 for none")
	f.StringVar(&o.Host, "console-host", "", "DNS name in the console's links (default: the server's host in the user's kubeconfig)")
	f.StringVar(&o.TLSSecret, "console-tls-secret", "", "`NAMESPACE/NAME` of the console's TLS Secret (default: a self-signed certificate)")
	f.StringVar(&o.OIDC.ID, "console-oidc-client-id", "", "the console's client at an OIDC issuer (default: the first issuer's first audience)")
	f.StringVar(&o.OIDC.SecretFile, "console-oidc-client-secret-file", "", "file with the secret of the console's OIDC client (default: a public client)")
	f.StringSliceVar(&o.OIDC.Scopes, "console-oidc-scopes", nil, "the console's scopes besides openid (default: email, profile and groups, if supported)")
}

// addAudit adds the flags of the audit log, which are those of Kubernetes.
func addAudit(cmd *cobra.Command, c *server.Config) {
	f := cmd.Flags()
	f.StringVar(&c.AuditLog.Path, "audit-log-path", "", "file in which requests are recorded, - for the standard output (default: none)")
	f.StringVar(&c.AuditPolicyFile, "audit-policy-file", "",
		"audit.k8s.io/v1 Policy that says what is recorded (default: every request once, without content)")
	f.IntVar(&c.AuditLog.MaxSize, "audit-log-maxsize", audit.DefaultMaxSize, "size in MiB at which the audit log is rotated")
	f.IntVar(&c.AuditLog.MaxBackup, "audit-log-maxbackup", 0, "how many rotated audit logs are kept; 0 for all")
	f.IntVar(&c.AuditLog.MaxAge, "audit-log-maxage", 0, "how many days rotated audit logs are kept; 0 for ever")
}

// nodeFlags are what servers and agents have in common.
type nodeFlags struct {
	name, address, token, tokenFile, config, logLevel string
	join                                              []string
	gossipPort                                        uint16
	remoteUpgrade                                     bool
	ready                                             atomic.Bool
}

func (n *nodeFlags) add(cmd *cobra.Command, addressFlag, addressHelp string) {
	f := cmd.Flags()
	f.StringVar(&n.name, "name", "", "name of this node (default: the machine's host name)")
	f.StringVar(&n.address, addressFlag, "", addressHelp+" (default: that of the default route)")
	f.StringSliceVar(&n.join, "join", nil, "servers of the cluster to join, as https://HOST:6443")
	f.StringVar(&n.token, "token", "", "join token; needed until the node has joined")
	f.StringVar(&n.tokenFile, "token-file", "", "file that holds the join token")
	f.Uint16Var(&n.gossipPort, "gossip-port", ports.Gossip, "port of the gossip, TCP and UDP; the same on all machines. An agent beside a server listens on the next one")
	f.StringVar(&n.config, "config", "", "YAML file whose keys are the names of these flags; a flag wins over its key")
	f.BoolVar(&n.remoteUpgrade, "remote-upgrade", true, "let holt upgrade replace the binary on this machine")
	f.StringVar(&n.logLevel, "log-level", "info", "debug, info, warn or error")
}

func (n *nodeFlags) logger(cmd *cobra.Command) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(strings.ToUpper(n.logLevel))); err != nil {
		level = slog.LevelInfo // load has refused anything else
	}
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
	slog.SetDefault(log)
	return log
}
