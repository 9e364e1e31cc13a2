package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/clusterstatus"
	"github.com/holt-project/holt/internal/holtapi/statusapi"
	"github.com/holt-project/holt/internal/terminal"
)

func newStatus() *cobra.Command {
	var file, output string
	var d clusterstatus.Display
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the cluster on one screen, with its problems first",
		Long: `Show the cluster on one screen, with its problems first.

Each problem has its reason and a command that helps. Any server of the kubeconfig can answer, also without a leader.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("-o %s is not known; use -o json, or leave it out for text", output)
			}
			d.Out, d.Err, d.JSON, d.Terminal = cmd.OutOrStdout(), cmd.ErrOrStderr(), output == "json", terminal.CanRedraw(cmd.OutOrStdout())
			c, _, err := connectAll(cmd.Context(), file)
			if err != nil {
				return err
			}
			defer c.Close()
			return d.Run(cmd.Context(), func(ctx context.Context) (*statusapi.Report, error) { return clusterstatus.Fetch(ctx, c) })
		},
	}
	kubeconfigFlag(cmd, &file)
	cmd.Flags().StringVarP(&output, "output", "o", "", "json, or text if left out")
	cmd.Flags().BoolVarP(&d.Watch, "watch", "w", false, "repeat every 2 seconds")
	cmd.Flags().BoolVar(&d.All, "all", false, "list more problems than fit on a screen, with their whole reasons")
	return cmd
}
