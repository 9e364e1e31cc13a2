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
	var dirs machine.Directories
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Uninstall Holt from this machine, including its pods and their volumes",
		Long: `Uninstall Holt from this machine, including its pods and their volumes.

The command lists what it will remove and asks for confirmation. It then drains the node and leaves the
cluster. It stops with an error if the cluster would lose its majority, or the last copy of its state or
of a volume. If a reset is interrupted, you can run it again.

Files that Holt did not create are kept. So is a copy of the keys for your backups, unless other servers still
have them.`,
		Example: `  sudo holt reset --dry-run
  sudo holt reset`,
		SuggestFor: []string{"uninstall"},
		Args:       arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.DrainTimeout <= 0 {
				return fmt.Errorf("--drain-timeout must be positive, not %s", o.DrainTimeout)
			}
			m, err := machine.Find(roleSettings, dirs)
			if err != nil {
				return err
			}
			o.In = cmd.InOrStdin()
			o.Out = cmd.OutOrStdout()
			return reset.Run(cmd.Context(), m, o)
		},
	}
	f := cmd.Flags()
	yesFlag(cmd, &o.Yes, "reset without asking for confirmation")
	f.BoolVar(&o.Force, "force", false,
		"continue even if the drain fails, or if the cluster would lose its quorum, or the last copy of its state or of a volume")
	f.BoolVar(&o.DryRun, "dry-run", false, "list what would be removed, without changing anything")
	durationFlag(f, &o.DrainTimeout, "drain-timeout", 5*time.Minute, "how long the drain waits for pods and their disruption budgets")
	f.StringVar(&o.Kubeconfig, "kubeconfig", "",
		"kubeconfig file with an administrator's credentials (default: this machine's credentials)")
	contextFlag(cmd, f, &o.Context)
	dirFlags(cmd, &dirs)
	return cmd
}
