//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/localcluster"
)

func newDown() *cobra.Command {
	var name string
	var all bool
	cmd := &cobra.Command{
		Use:   "down",
		Short: "Remove a local cluster and all its data",
		Example: `  sudo holt down
  sudo holt down --name test`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			names := []string{name}
			if all {
				var err error
				if names, err = localcluster.List(); err != nil {
					return err
				}
			}
			// If one cluster cannot be removed, still remove the others.
			var failures error
			for _, name := range names {
				found, err := localcluster.Down(cmd.Context(), name)
				if err != nil {
					failures = errors.Join(failures, err)
					continue
				}
				message := "local cluster %s is removed\n"
				if !found {
					message = "there is no local cluster %s\n"
				}
				if _, err := fmt.Fprintf(cmd.OutOrStdout(), message, name); err != nil {
					return err
				}
			}
			return failures
		},
	}
	nameFlag(cmd, &name)
	cmd.Flags().BoolVar(&all, "all", false, "remove all local clusters on this machine")
	cmd.MarkFlagsMutuallyExclusive("name", "all")
	return cmd
}

// nameFlag adds the flag that all commands about a local cluster share.
func nameFlag(cmd *cobra.Command, name *string) {
	cmd.Flags().StringVar(name, "name", localcluster.DefaultName, "name of the local cluster")
	completeFlag(cmd, "name", localClusterNames)
}

func localClusterNames(context.Context, *cobra.Command) ([]string, error) { return localcluster.List() }
