package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
)

// reviewTimeout is how long a failed command waits to learn whether its user is an administrator.
const reviewTimeout = 5 * time.Second

// explainForbidden adds the rights that a command needs, and how to get them, to an error that means that the user lacks
// them.
func explainForbidden(cmd *cobra.Command, err error) error {
	cluster := clusterOf(cmd)
	if !apierrors.IsForbidden(err) || cluster.kubeconfig == "" {
		return err
	}
	const serverFile = "a server's admin.kubeconfig"
	var needs string
	switch {
	case isOneOf(cmd, "volume list"): // suggests a command that a limited user can run
		return err
	case isOneOf(cmd, "volume backup", "volume backups", "volume restore", "volume dump"): // a role in the namespace is enough
		return err
	case isOneOf(cmd, "snapshot", "keys", "volume trash on", "volume trash off"):
		needs = serverFile + "; not even the role cluster-admin is enough"
	case isOneOf(cmd, "volume") && !isClusterAdmin(cmd.Context(), cluster):
		needs = "the role cluster-admin or " + serverFile + "; a role in a namespace is not enough"
	default:
		return err
	}
	return fmt.Errorf("%w\n%s needs %s.\nYour credentials come from %s (%s).\n"+
		"Ask a cluster administrator to run the command, or run it on a server with: --kubeconfig /var/lib/holt/server/admin.kubeconfig",
		err, cmd.CommandPath(), needs, cluster.kubeconfig, kubeconfigOrigin(cmd))
}

// isClusterAdmin reports whether the server confirms that the user has all rights. For such a user, Forbidden comes from a
// quota or an admission policy.
func isClusterAdmin(ctx context.Context, cluster clusterFlags) bool {
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	err := cluster.withClient(ctx, func(ctx context.Context, c *client.Client) error {
		return volume.Cluster{API: c}.CheckAllRights(ctx)
	})
	return err == nil
}

// isOneOf reports whether cmd is one of the commands, such as "volume trash", or is below one of them.
func isOneOf(cmd *cobra.Command, commands ...string) bool {
	for _, command := range commands {
		if strings.HasPrefix(cmd.CommandPath()+" ", "holt "+command+" ") {
			return true
		}
	}
	return false
}
