//go:build linux

package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/drill"
	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
)

func addDrill(snapshot *cobra.Command) { snapshot.AddCommand(newSnapshotDrill(), newDrillChild()) }

func newSnapshotDrill() *cobra.Command {
	var output outputFlag
	var keyring string
	var servers int
	var store s3.Config
	cmd := &cobra.Command{
		Use:   "drill FILE",
		Short: "Test a snapshot by restoring it into a temporary cluster",
		Long: `Test a snapshot by restoring it into a temporary cluster.

The command restores the snapshot, reads every object and then removes the cluster. The temporary cluster
consists only of servers, in a network namespace with no route to the outside. It runs no controllers and no
agents, so none of your production workloads run twice. Its data stays in memory and disappears when the
command exits, even if it crashes.`,
		Example: "  sudo holt snapshot drill state.holt --keyring keyring.json",
		Args:    arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if servers < 1 || servers > 5 {
				return fmt.Errorf("--servers must be from 1 to 5, not %d", servers)
			}
			ring, err := readRing(keyring)
			if err != nil {
				return err
			}
			bar := progress.New(cmd.ErrOrStderr())
			defer bar.End()
			return backup.Fetch(cmd.Context(), store, args[0], bar.Show, func(path string) error {
				report, err := drill.Run(cmd.Context(), path, ring, servers, bar.Show)
				bar.End()
				switch {
				case err != nil:
					return fmt.Errorf("%s: %w", args[0], err)
				case output.isJSON():
					err = printJSONLine(cmd, report)
				default:
					err = report.Print(cmd.OutOrStdout())
				}
				if err == nil && len(report.Problems) > 0 {
					return errors.New("the drill failed; try another backup, or the version of holt that created this backup")
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&keyring, "keyring", "", "key ring file, as printed by holt keys export")
	cmd.Flags().IntVar(&servers, "servers", 3, "number of servers in the temporary cluster; each loads the whole cluster state into memory")
	output.add(cmd)
	s3Flags(cmd, &store)
	return cmd
}

// newDrillChild returns the hidden command that holt snapshot drill runs inside the drill's namespaces.
func newDrillChild() *cobra.Command {
	return &cobra.Command{
		Use:    drill.ChildCommand,
		Short:  "Run the servers of a drill",
		Hidden: true,
		Args:   arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return drill.Child(cmd.Context(), cmd.InOrStdin(), rawOutput(cmd))
		},
	}
}
