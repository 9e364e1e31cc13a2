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
	cmd := &cobra.Command{
		Use:     "gateway",
		Short:   "Set up the Gateway API",
		Example: "  holt gateway install",
		Args:    arguments(),
		RunE:    showHelp,
	}
	cmd.AddCommand(newBundleInstall("gateway", "install", "the Gateway API CRDs and the \"holt\" GatewayClass", gatewayapi.Bundle))
	return cmd
}

func newVolumeInstallSnapshots() *cobra.Command {
	return newBundleInstall("volume", "install-snapshots", "the volume snapshot CRDs and the \"holt\" VolumeSnapshotClass", volumesnapshotapi.Bundle)
}

// newBundleInstall returns a command that installs a bundle of built-in CRDs. content describes it in the help.
func newBundleInstall(parent, use, content string, loadBundle func() bundle.Bundle) *cobra.Command {
	var cluster clusterFlags
	short := "Install " + content
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: short + `.

You only need this for a cluster that lacks them, because a new cluster already has them. Existing objects are
left unchanged. Afterwards, you cannot roll the servers back to a release that has no custom resources.`,
		Example: "  holt " + parent + " " + use,
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return loadBundle().Install(ctx, c, cmd.OutOrStdout())
			})
		},
	}
	cluster.add(cmd)
	return cmd
}
