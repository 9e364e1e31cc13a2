package cli

import (
	"github.com/spf13/cobra"

	"github.com/holt-project/holt/server/sites/gatewayapi"
)

func newGateway() *cobra.Command {
	var kubeconfig string
	install := &cobra.Command{
		Use:   "install",
		Short: "Add the definitions of the Gateway API and the GatewayClass holt to a cluster that lacks them",
		Long: `Add the definitions of the Gateway API and the GatewayClass holt to a cluster that lacks them.

A new cluster has them already. Objects that exist stay as they are. Afterwards the servers cannot return to a release
without custom resources.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := connect(cmd.Context(), kubeconfig)
			if err != nil {
				return err
			}
			defer c.Close()
			return gatewayapi.Bundle().Install(cmd.Context(), c, cmd.OutOrStdout())
		},
	}
	kubeconfigFlag(install, &kubeconfig)
	cmd := &cobra.Command{Use: "gateway", Short: "Set up the Gateway API", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(install)
	return cmd
}
