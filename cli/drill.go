//go:build linux

package cli

import (
	"encoding/json"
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
	var keyring, output string
	var servers int
	var store s3.Config
	cmd := &cobra.Command{
		Use:   "drill FILE",
		Short: "Restore a snapshot into a temporary cluster, read every object, and remove the cluster",
		Long: `Restore a snapshot into a temporary cluster, read every object, and remove the cluster.

The cluster has only servers, in a network namespace without a way out. It runs no controllers and no agents,
so nothing of production runs twice. Its data is in memory, and goes with the command however that ends.`,
		Args: oneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("-o %q: it is json, or nothing", output)
			}
			if servers < 1 || servers > 5 {
				return fmt.Errorf("--servers %d: it must be from 1 to 5", servers)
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
				case output == "json":
					err = json.NewEncoder(cmd.OutOrStdout()).Encode(report)
				default:
					err = report.Print(cmd.OutOrStdout())
				}
				if err == nil && len(report.Problems) > 0 {
					return errors.New("the drill failed: try another backup, or the version of holt that wrote this one")
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&keyring, "keyring", "", "file of the key ring, as holt keys export prints it")
	cmd.Flags().IntVar(&servers, "servers", 3, "how many servers the cluster has; each holds the whole state in memory")
	cmd.Flags().StringVarP(&output, "output", "o", "", "json")
	s3Flags(cmd, &store)
	return cmd
}

// newDrillChild is the process that holt snapshot drill starts in its namespaces.
func newDrillChild() *cobra.Command {
	return &cobra.Command{Use: drill.ChildCommand, Short: "Run the servers of a drill", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return drill.Child(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		}}
}
