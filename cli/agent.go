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
		Short: "Run an agent, which makes this machine a node that runs pods",
		Long: `Run an agent, which makes this machine a node that runs pods.

An agent needs a token only for its first join, because it has its own certificate after that. If the agent
exits or is killed, its pods keep running, and it picks them up again when it restarts.`,
		Example: "  sudo holt agent --join https://10.0.0.10:6443 --token-file agent-token",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := n.load(cmd); err != nil {
				return err
			}
			if c.NodeIP, c.SecondaryNodeIP, err = n.addresses("--node-ip", c.DataDir, netip.Addr{}); err != nil {
				return err
			}
			if c.ExternalIP, c.SecondaryExternalIP, err = n.externalIPs(); err != nil {
				return err
			}
			if c.Name, c.Token, err = n.resolve(c.DataDir); err != nil {
				return err
			}
			c.Join = n.join
			c.GossipPort = n.gossipPort
			c.Log = n.logger(cmd)
			c.Ready = n.markReady
			c.Version = version
			if c.Upgrades, err = n.upgrades(c.DataDir, n.ready.Load); err != nil {
				return err
			}
			run := func(ctx context.Context) error { return agent.Run(ctx, c) }
			return n.runAt(cmd.Context(), "--node-ip", c.DataDir, c.NodeIP, c.Upgrades, run)
		},
	}
	n.add(cmd, "node-ip", "address at which other nodes reach this node; for dual-stack, one of each IP family, separated by a comma")
	f := cmd.Flags()
	f.StringVar(&c.DataDir, "data-dir", agent.DefaultDataDir,
		"directory for images, pod state and the node's certificate")
	f.StringVar(&c.KubeletDir, "kubelet-dir", nodepaths.DefaultKubelet,
		"directory for pod volumes and driver sockets; if a kubelet already uses it, the agent uses the "+
			"\"kubelet\" subdirectory of data-dir instead")
	f.StringVar(&c.LogDir, "log-dir", nodepaths.DefaultLogs,
		"directory for pod logs, which go into its \"pods\" and \"containers\" subdirectories; if a kubelet already uses "+
			"those, the agent uses the \"log\" subdirectory of data-dir instead")
	f.StringVar(&c.RunDir, "run-dir", agent.DefaultRunDir,
		"directory for sockets and mounts, which do not survive a reboot; keep the path short")
	f.StringVar(&c.ImportDir, "import-dir", "", "directory with image archives to import")
	f.StringVar(&c.Registries, "registries", agent.DefaultRegistries,
		"file that configures mirrors, credentials and certificates for image registries")
	f.IntVar(&c.ImageGCHigh, "image-gc-high-threshold", agent.DefaultImageGCHigh,
		"disk usage in percent at which the agent starts to remove unused images; 100 turns removal off")
	f.IntVar(&c.ImageGCLow, "image-gc-low-threshold", agent.DefaultImageGCLow,
		"disk usage in percent at which the agent stops removing images")
	durationFlag(f, &c.ImageMinAge, "minimum-image-ttl-duration", agent.DefaultImageMinAge,
		"minimum time to keep an unused image")
	f.StringVar((*string)(&c.Overlay), "overlay", string(network.OverlayAuto),
		"when to use VXLAN to reach pods on other nodes: always, never or auto; \"auto\" uses VXLAN if the other node is "+
			"behind a router, or if the network drops packets with pod addresses")
	f.StringSliceVar(&c.AllowedExternalIPs, "allowed-external-ips", nil,
		"address ranges that a Service's externalIPs must be in for this node to serve them")
	f.StringVar(&c.Outside, "outside", "auto",
		"whether the node is behind NAT, or otherwise outside the servers' network: always, never or auto; \"auto\" asks a server")
	f.IntVar(&c.MTU, "mtu", 0, "size of the largest packet that the network between the nodes carries (default: the MTU of the node's interface)")
	f.BoolVar(&c.WireGuard, "wireguard", false, "encrypt pod traffic to other nodes that also have this flag, whatever the cluster's setting is")
	f.StringVar(&c.WireGuardEndpoint, "wireguard-endpoint", "",
		"WireGuard endpoint (IP or IP:PORT) that other nodes connect to when this node is behind a NAT")
	f.StringVar(&c.CgroupRoot, "cgroup-root", agent.DefaultCgroupRoot, "parent cgroup of all pods")
	f.StringVar(&c.ResolvConf, "resolv-conf", agent.DefaultResolvConf,
		"file that lists the DNS resolvers for names outside the cluster")
	f.StringSliceVar(&c.AllowedUnsafeSysctls, "allowed-unsafe-sysctls", nil,
		"sysctls that pods may set in addition to the safe ones; a name may end with *")
	f.Int64Var(&c.PodMaxPids, "pod-max-pids", -1,
		"maximum number of processes in a pod; with -1, only the limits of its containers apply")
	f.StringToStringVar(&c.Runtimes, "runtime", nil,
		"OCI runtime for a RuntimeClass handler, as HANDLER=PATH, such as crun=/usr/bin/crun; runsc only supports "+
			"pods with one container, and Kata 2 or later is not supported")
	f.StringVar(&c.StaticPods, "static-pods", "", "directory with the manifests of static pods (default: the \"manifests\" subdirectory of data-dir)")
	f.StringVar(&c.SitesMemoryLimit, "sites-memory-limit", "",
		"memory limit of the process that serves Ingresses and Gateways, such as 2Gi (default: a quarter of the machine's memory)")
	addNodeHealthFlags(cmd, &c)
	cmd.AddCommand(newShutdown(), &cobra.Command{
		Use:                agent.SitesCommand,
		Short:              "Serve Ingresses and Gateways for an agent",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE:               func(cmd *cobra.Command, args []string) error { return siteprocess.Main(cmd.Context(), args) },
	})
	return cmd
}

func newShutdown() *cobra.Command {
	var runDir string
	cmd := &cobra.Command{
		Use:   "shutdown",
		Short: "Stop this machine's pods before the machine shuts down",
		Long: `Stop this machine's pods before the machine shuts down.

The command returns when the pods have stopped, critical pods last, and takes no longer than the agent's
--shutdown-grace-period. The node accepts no pods until its agent restarts. On a machine that runs
systemd-logind, the agent does all this by itself.`,
		Example: "  sudo holt agent shutdown",
		Args:    arguments(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return shutdown.Ask(cmd.Context(), runDir) },
	}
	cmd.Flags().StringVar(&runDir, "run-dir", agent.DefaultRunDir, "the agent's --run-dir")
	return cmd
}

// addNodeHealthFlags adds the flags for reserved resources, eviction and graceful shutdown. Their names are the kubelet's.
func addNodeHealthFlags(cmd *cobra.Command, c *agent.Config) {
	f := cmd.Flags()
	e := &c.Eviction
	f.StringSliceVar(&c.SystemReserved, "system-reserved", node.DefaultReserved(),
		"resources reserved for the system and for Holt itself, which pods cannot request")
	f.StringSliceVar(&e.Hard, "eviction-hard", eviction.DefaultHard(),
		"evict pods immediately when a free resource drops below one of these thresholds")
	f.StringSliceVar(&e.Soft, "eviction-soft", nil,
		"evict pods after a grace period when a free resource drops below one of these thresholds")
	durationPairsFlag(f, &e.SoftGrace, "eviction-soft-grace-period",
		"grace period for each soft threshold, such as memory.available=1m30s")
	f.StringSliceVar(&e.MinimumReclaim, "eviction-minimum-reclaim", nil,
		"how much an eviction frees beyond its threshold, such as nodefs.available=1Gi")
	durationFlag(f, &e.Transition, "eviction-pressure-transition-period", 5*time.Minute,
		"how long the node keeps a pressure condition after the shortage is over")
	durationFlag(f, &c.Shutdown.All, "shutdown-grace-period", 30*time.Second,
		"total time that pods get to stop when the machine shuts down; 0 turns graceful shutdown off")
	durationFlag(f, &c.Shutdown.Critical, "shutdown-grace-period-critical-pods", 10*time.Second,
		"part of the shutdown grace period that is reserved for critical pods, which stop last")
	durationFlag(f, &e.MaxPodGrace, "eviction-max-pod-grace-period", 0,
		"maximum time that a pod gets to stop when it is evicted for a soft threshold")
}
