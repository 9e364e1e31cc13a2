//go:build linux

package cli

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/localcluster"
)

func newUp() *cobra.Command {
	var o localcluster.Options
	var pool, contextName string
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Start a local cluster on this machine, with a network namespace for each host",
		Long: `Start a local cluster on this machine, with a network namespace for each host.

The command returns when all servers are serving and all nodes are Ready. The cluster then keeps running until
holt down removes it, along with everything that belongs to it. If the cluster does not become ready, or you
interrupt the command, the cluster is removed right away.`,
		Example: `  sudo holt up
  sudo holt up --name test --servers 1 --agents 2 --kubeconfig test.kubeconfig --context test`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Pool, err = netip.ParsePrefix(pool); err != nil {
				return fmt.Errorf("--subnet-pool: %w", err)
			}
			if o.Timeout <= 0 {
				return fmt.Errorf("--timeout must be positive, not %s", o.Timeout)
			}
			if contextName != "" && o.Kubeconfig == "" {
				return usageError(cmd, "--context needs --kubeconfig, because the context is written to that file")
			}
			o.Log = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{ReplaceAttr: withoutTime}))
			o.Progress = cmd.ErrOrStderr()
			// If Up fails, it removes the cluster unless --keep is set. After a later error, the cluster keeps running.
			cluster, err := localcluster.Up(cmd.Context(), o)
			if err != nil {
				return err
			}
			if contextName != "" {
				if err := setCurrentContext(o.Kubeconfig, contextName); err != nil {
					return fmt.Errorf("the cluster is running, but setting the context in %s failed: %w", o.Kubeconfig, err)
				}
			}
			return printUp(cmd, cluster, o.Kubeconfig)
		},
	}
	flags := cmd.Flags()
	nameFlag(cmd, &o.Name)
	flags.IntVar(&o.Servers, "servers", localcluster.DefaultServers, "number of servers")
	flags.IntVar(&o.Agents, "agents", localcluster.DefaultAgents, "number of agents")
	flags.BoolVar(&o.ServerAgents, "server-agents", false, "also run pods on the servers, as holt server --agent does")
	flags.BoolVar(&o.VirtualIP, "virtual-ip", true, "give the API an address that keeps working when a server fails")
	flags.StringVar((*string)(&o.IPFamily), "ip-family", string(localcluster.IPv4),
		"IP family of nodes, pods and Services: ipv4, ipv6 or dual")
	flags.BoolVar(&o.LoadBalancers, "load-balancers", false, "give each LoadBalancer Service its own address, from .200 to .254 in the cluster's subnet")
	flags.BoolVar(&o.Offline, "offline", false, "keep the traffic and DNS queries of hosts and pods from leaving this machine")
	flags.StringVar(&o.Images, "images", "", "directory with image archives for every agent to import")
	flags.StringToStringVar(&o.ServerFlags, "server-flag", nil,
		"`NAME=VALUE` of a flag of holt server, such as backup-to=/var/backups/holt; can be repeated; use absolute paths")
	flags.StringVar(&o.Kubeconfig, "kubeconfig", "", "also write the kubeconfig to this new file, which holt down removes")
	flags.StringVar(&contextName, "context", "", "name of the current context in the file that --kubeconfig writes")
	completeFlag(cmd, "context", oneOf())
	flags.StringVar(&pool, "subnet-pool", localcluster.DefaultPool, "address range from which the local cluster gets its /24")
	durationFlag(flags, &o.Timeout, "timeout", localcluster.DefaultTimeout, "how long to wait for the cluster to become ready")
	flags.BoolVar(&o.Keep, "keep", false, "keep a cluster that did not become ready, so that you can inspect it")
	return cmd
}

func setCurrentContext(file, name string) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	content, err = kubeconfig.WithCurrentContext(content, name)
	if err != nil {
		return err
	}
	return os.WriteFile(file, content, 0o600) // in place, so that the file keeps its owner
}

func withoutTime(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

func printUp(cmd *cobra.Command, cluster *localcluster.Cluster, kubeconfigPath string) error {
	hosts, err := cluster.Hosts(cmd.Context())
	if err != nil {
		return err
	}
	if kubeconfigPath == "" {
		kubeconfigPath = cluster.Kubeconfig()
	}
	out := cmd.OutOrStdout()
	if err := printHosts(out, hosts); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, `
kubeconfig: %[1]s

Next:
  export KUBECONFIG=%[1]s
  kubectl get nodes
  holt host kill server-1 --name %[2]s    (see holt host --help)
  holt down --name %[2]s
`, kubeconfigPath, cluster.Name())
	return err
}
