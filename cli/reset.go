//go:build linux

package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/cli/reset"
)

func newReset() *cobra.Command {
	var o reset.Options
	var folders machine.Folders
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Uninstall Holt from this machine, with its pods and their volumes",
		Long: `Uninstall Holt from this machine, with its pods and their volumes.

It lists what goes, and asks. Then it drains the node and leaves the cluster. It refuses if the cluster would lose its
majority or the last copy of its state. Files that Holt has not made stay, and so does a copy of the keys of backups,
unless other servers go on with them. An interrupted reset can be repeated.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.DrainTimeout <= 0 {
				return fmt.Errorf("--drain-timeout %s: it must be positive", o.DrainTimeout)
			}
			m, err := machine.Find(roleSettings, folders)
			if err != nil {
				return err
			}
			o.In, o.Out = cmd.InOrStdin(), cmd.OutOrStdout()
			return reset.Run(cmd.Context(), m, o)
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&o.Yes, "yes", "y", false, "do not ask")
	f.BoolVar(&o.Force, "force", false, "go on if the majority or the last copy of the state is lost, or the drain fails")
	f.BoolVar(&o.DryRun, "dry-run", false, "list what would go, and change nothing")
	f.DurationVar(&o.DrainTimeout, "drain-timeout", 5*time.Minute, "how long the drain waits for pods and their disruption budgets")
	f.StringVar(&o.Kubeconfig, "kubeconfig", "", "kubeconfig of an administrator (default: the credentials of this machine)")
	folderFlags(cmd, &folders)
	return cmd
}
