package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/internal/holtapi/statusapi"
	"github.com/holt-project/holt/internal/terminal"
)

func newStatus() *cobra.Command {
	var output outputFlag
	var cluster clusterFlags
	var display clusterstatus.Display
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the cluster's health on one screen, starting with its problems",
		Long: `Show the cluster's health on one screen, starting with its problems.

Each problem comes with its reason and a command to run next. Any server in the kubeconfig can answer, even
when there is no leader.`,
		Example: `  holt status
  holt status --watch --context production`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			display.Out = cmd.OutOrStdout()
			display.Err = cmd.ErrOrStderr()
			display.JSON = output.isJSON()
			display.Terminal = terminal.CanRedraw(display.Out)
			c, _, err := cluster.connectAll(cmd.Context())
			if err != nil {
				return err
			}
			defer c.Close()
			fetch := func(ctx context.Context) (*statusapi.Report, error) { return clusterstatus.Fetch(ctx, c) }
			return display.Run(cmd.Context(), fetch)
		},
	}
	cluster.add(cmd)
	output.add(cmd)
	cmd.Flags().BoolVarP(&display.Watch, "watch", "w", false, "refresh the report every 2 seconds")
	cmd.Flags().BoolVar(&display.All, "all", false, "do not limit the list of problems to one screen, and do not shorten their reasons")
	return cmd
}
