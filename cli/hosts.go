//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/localcluster"
)

func newHosts() *cobra.Command { return newHostList("hosts", "holt hosts") }

// newHostList returns holt hosts, or the same command as holt host list.
func newHostList(use, commandPath string) *cobra.Command {
	var output outputFlag
	var name string
	cmd := &cobra.Command{
		Use:     use,
		Short:   "List the hosts of a local cluster",
		Example: "  " + commandPath + "\n  " + commandPath + " --name test -o json",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cluster, err := loadLocalCluster(name)
			if err != nil {
				return err
			}
			hosts, err := cluster.Hosts(cmd.Context())
			if err != nil {
				return err
			}
			if output.isJSON() {
				return printJSON(cmd, hosts)
			}
			return printHosts(cmd.OutOrStdout(), hosts)
		},
	}
	nameFlag(cmd, &name)
	output.add(cmd)
	return cmd
}

// loadLocalCluster loads the cluster that --name selects. If it does not exist, the error lists the clusters that do.
func loadLocalCluster(name string) (*localcluster.Cluster, error) {
	cluster, err := localcluster.Load(name)
	if !errors.Is(err, localcluster.ErrNotFound) {
		return cluster, err
	}
	others, _ := localcluster.List() // without the list, the error only lacks a hint
	if len(others) == 0 {
		return nil, err
	}
	return nil, fmt.Errorf("%w\nThis machine has other local clusters: %s; select one with --name", err, strings.Join(others, ", "))
}

func printHosts(out io.Writer, hosts []localcluster.Host) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintln(w, "NAME\tROLE\tADDRESS\tPID\tSTATE\tLEADER")
	for _, h := range hosts {
		pid := "-"
		leader := ""
		if h.PID != 0 {
			pid = fmt.Sprint(h.PID)
		}
		if h.Leader {
			leader = "leader"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", h.Name, h.Role, h.Address, pid, h.State, leader)
	}
	return w.Flush() // returns the first error of any write
}
