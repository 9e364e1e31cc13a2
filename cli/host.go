//go:build linux

package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/localcluster"
)

func newHost() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "host",
		Short: "Simulate or repair a failure on one host of a local cluster",
		Example: `  sudo holt host kill server-1
  sudo holt host start server-1`,
		Args: arguments(),
		RunE: showHelp,
	}
	var process bool
	kill := newHostVerb("kill", "killed", "Simulate a power failure: kill all of a host's processes at once, but keep its disks",
		func(cluster *localcluster.Cluster, ctx context.Context, host string) error {
			if process {
				return cluster.KillProcess(ctx, host)
			}
			return cluster.Kill(ctx, host)
		})
	kill.Long = `Simulate a power failure: kill all of a host's processes at once, but keep its disks.

As after a real power failure, a file system that you have mounted on the host's data directory is unmounted.
Mount it again before you start the host.`
	kill.Flags().BoolVar(&process, "process", false, "only kill the holt process, as kill -9 does; pods keep running")
	cmd.AddCommand(
		newHostList("list", "holt host list"),
		kill,
		newHostVerb("stop", "stopped", "Stop a host's holt process and wait for it to exit; pods keep running", (*localcluster.Cluster).Stop),
		newHostVerb("start", "started", "Start a host that was stopped or killed", (*localcluster.Cluster).Start),
		newHostVerb("pause", "paused", "Freeze all of a host's processes", (*localcluster.Cluster).Pause),
		newHostVerb("resume", "resumed", "Resume a paused host", (*localcluster.Cluster).Resume),
		newHostVerb("cut", "cut off", "Silently drop all packets to and from a host", (*localcluster.Cluster).Cut),
		newHostVerb("heal", "healed", "Reconnect a host that was cut off", (*localcluster.Cluster).Heal),
	)
	return cmd
}

// newHostVerb returns a command that calls do for one host, and then reports that the host is in the state outcome.
func newHostVerb(verb, outcome, short string, do func(*localcluster.Cluster, context.Context, string) error) *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:     verb + " HOST",
		Short:   short,
		Example: "  holt host " + verb + " server-1",
		Args: func(cmd *cobra.Command, args []string) error {
			const hint = "; this command needs the name of one host from holt hosts"
			switch {
			case len(args) == 0:
				return usageError(cmd, "missing argument HOST"+hint)
			case len(args) > 1:
				return usageError(cmd, fmt.Sprintf("unexpected argument %q%s", args[1], hint))
			}
			return nil
		},
		ValidArgsFunction: completeArgument(hostNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			cluster, err := loadLocalCluster(name)
			if err != nil {
				return err
			}
			if err := do(cluster, cmd.Context(), args[0]); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %s\n", args[0], outcome)
			return err
		},
	}
	nameFlag(cmd, &name)
	return cmd
}

func hostNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	cluster, err := localcluster.Load(flagValue(cmd, "name"))
	if err != nil {
		return nil, err
	}
	hosts, err := cluster.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, host := range hosts {
		names = append(names, host.Name)
	}
	return names, nil
}
