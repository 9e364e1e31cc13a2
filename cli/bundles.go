package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/objects/bundle"
	"github.com/holt-project/holt/server/objects/volumesnapshotapi"
	"github.com/holt-project/holt/server/sites/gatewayapi"
)

func newGateway() *cobra.Command {
	cmd := &cobra.Command{Use: "gateway", Short: "Set up the Gateway API", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(newBundleInstall("install", "the Gateway API and the GatewayClass holt", gatewayapi.Bundle))
	return cmd
}

func newVolumeInstallSnapshots() *cobra.Command {
	return newBundleInstall("install-snapshots", "volume snapshots and the VolumeSnapshotClass holt", volumesnapshotapi.Bundle)
}

// newBundleInstall returns a command that installs a bundle.
func newBundleInstall(use, content string, api func() bundle.Bundle) *cobra.Command {
	var kubeconfig string
	short := "Add the definitions of " + content + " to a cluster that lacks them"
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: short + `.

A new cluster has them already. Objects that exist stay as they are. Afterwards the servers cannot return to a release
without custom resources.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withClient(cmd.Context(), kubeconfig, func(ctx context.Context, c *client.Client) error {
				return api().Install(ctx, c, cmd.OutOrStdout())
			})
		},
	}
	kubeconfigFlag(cmd, &kubeconfig)
	return cmd
}
