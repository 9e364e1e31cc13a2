//go:build linux

package cli

import (
	"context"
	"net/netip"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/agent"
	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/agent/sites/siteprocess"
)

func newAgent() *cobra.Command {
	var c agent.Config
	var n nodeFlags
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run an agent: a node that runs pods",
		Long: `Run an agent: a node that runs pods.

An agent joins once, with a token; afterwards it has a certificate of its own. Pods go on running when the agent
ends or is killed, and it finds them again.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := n.load(cmd); err != nil {
				return err
			}
			if c.NodeIP, c.SecondaryNodeIP, err = n.addresses("--node-ip", c.DataDir, netip.Addr{}); err != nil {
				return err
			}
			if c.Name, c.Token, err = n.resolve(); err != nil {
				return err
			}
			c.Join, c.GossipPort, c.Log, c.Ready, c.Version = n.join, n.gossipPort, n.logger(cmd), n.markReady, version
			if c.Upgrades, err = n.upgrades(c.DataDir, n.ready.Load); err != nil {
				return err
			}
			return n.runAt(cmd.Context(), "--node-ip", c.DataDir, c.NodeIP, c.Upgrades,
				func(ctx context.Context) error { return agent.Run(ctx, c) })
		},
	}
	n.add(cmd, "node-ip", "address at which other nodes reach this one, or one of each IP family with a comma")
	f := cmd.Flags()
	f.StringVar(&c.DataDir, "data-dir", agent.DefaultDataDir, "folder of images, the pods' state and the node's certificate")
	f.StringVar(&c.KubeletDir, "kubelet-dir", nodepaths.DefaultKubelet,
		"folder of the pods' volumes and the drivers' sockets; if a kubelet has it, the agent takes kubelet in data-dir")
	f.StringVar(&c.LogDir, "log-dir", nodepaths.DefaultLogs,
		"folder whose pods and containers have the pods' logs; if a kubelet has them, the agent takes log in data-dir")
	f.StringVar(&c.RunDir, "run-dir", agent.DefaultRunDir, "folder of sockets and mounts, which do not outlive a boot; keep the path short")
	f.StringVar(&c.ImportDir, "import-dir", "", "folder of image archives to import")
	f.StringVar(&c.Registries, "registries", agent.DefaultRegistries, "file of mirrors, credentials and certificates of image registries")
	f.IntVar(&c.ImageGCHigh, "image-gc-high-threshold", agent.DefaultImageGCHigh,
		"percent of the disk in use at which unused images begin to be removed; 100 removes none")
	f.IntVar(&c.ImageGCLow, "image-gc-low-threshold", agent.DefaultImageGCLow, "percent of the disk in use at which the removal of images stops")
	f.DurationVar(&c.ImageMinAge, "minimum-image-ttl-duration", agent.DefaultImageMinAge, "unused images stay at least this long")
	f.StringVar((*string)(&c.Overlay), "overlay", string(network.OverlayAuto),
		"when to reach other nodes' pods over VXLAN: auto (across routers, and where the network drops pod addresses), always or never")
	f.StringSliceVar(&c.AllowedExternalIPs, "allowed-external-ips", nil, "ranges in which this node serves the externalIPs of Services")
	f.BoolVar(&c.WireGuard, "wireguard", false, "encrypt pod traffic to the nodes that have this flag too")
	f.StringVar(&c.WireGuardEndpoint, "wireguard-endpoint", "", "IP or IP:PORT at which other nodes reach this node's WireGuard through a NAT")
	f.StringVar(&c.CgroupRoot, "cgroup-root", agent.DefaultCgroupRoot, "parent cgroup of all pods")
	f.StringVar(&c.ResolvConf, "resolv-conf", agent.DefaultResolvConf, "resolvers for names outside the cluster")
	f.StringSliceVar(&c.AllowedUnsafeSysctls, "allowed-unsafe-sysctls", nil,
		"kernel parameters that pods may set besides the safe ones; a name may end with *")
	f.Int64Var(&c.PodMaxPids, "pod-max-pids", -1, "most processes that one pod may have; -1 leaves it to the limits of its containers")
	f.StringToStringVar(&c.Runtimes, "runtime", nil, "an OCI runtime for pods whose RuntimeClass has its handler, as HANDLER=PATH: crun=/usr/bin/crun; "+
		"runsc serves only pods of one container, and Kata 2 and later have no OCI command line")
	f.StringVar(&c.StaticPods, "static-pods", "", "folder of the manifests of static pods (default: manifests in data-dir)")
	f.StringVar(&c.SitesMemoryLimit, "sites-memory-limit", "",
		"most memory of the process that serves Ingresses and Gateways, such as 2Gi (default: a quarter of the machine's)")
	addNodeHealthFlags(cmd, &c)
	cmd.AddCommand(newShutdown(), &cobra.Command{
		Use: agent.SitesCommand, Short: "Serve the sites of an agent", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error { return siteprocess.Main(cmd.Context(), args) },
	})
	return cmd
}

func newShutdown() *cobra.Command {
	var runDir string
	cmd := &cobra.Command{
		Use:   "shutdown",
		Short: "End the pods of the agent on this machine, before the machine goes down",
		Long: `End the pods of the agent on this machine, before the machine goes down.

It returns when they have ended, critical ones last, and takes no longer than the agent's --shutdown-grace-period. The
node takes no pods until its agent is started again. Where systemd's logind runs, the agent does this by itself.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return shutdown.Ask(cmd.Context(), runDir) },
	}
	cmd.Flags().StringVar(&runDir, "run-dir", agent.DefaultRunDir, "the agent's --run-dir")
	return cmd
}

// addNodeHealthFlags adds what keeps the node from running out of anything, under the names of the kubelet's flags.
func addNodeHealthFlags(cmd *cobra.Command, c *agent.Config) {
	f := cmd.Flags()
	e := &c.Eviction
	f.StringSliceVar(&c.SystemReserved, "system-reserved", node.DefaultReserved(), "resources that pods cannot request, kept for the system and holt itself")
	f.StringSliceVar(&e.Hard, "eviction-hard", eviction.DefaultHard(), "pods are evicted at once when less than this is left")
	f.StringSliceVar(&e.Soft, "eviction-soft", nil, "pods are evicted when less than this is left for the signal's grace period")
	f.StringSliceVar(&e.SoftGrace, "eviction-soft-grace-period", nil, "grace period of each soft threshold: memory.available=1m30s")
	f.StringSliceVar(&e.MinimumReclaim, "eviction-minimum-reclaim", nil, "amount that an eviction frees beyond its threshold: nodefs.available=1Gi")
	f.DurationVar(&e.Transition, "eviction-pressure-transition-period", 5*time.Minute, "how long a pressure condition stays after the shortage has ended")
	f.DurationVar(&c.Shutdown.All, "shutdown-grace-period", 30*time.Second, "most time that all pods have to end when the machine goes down; 0 turns graceful shutdown off")
	f.DurationVar(&c.Shutdown.Critical, "shutdown-grace-period-critical-pods", 10*time.Second, "the last part of the shutdown grace period, kept for critical pods")
	f.DurationVar(&e.MaxPodGrace, "eviction-max-pod-grace-period", 0, "most time that a pod has to end when a soft threshold is crossed")
}
