package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/kubectl"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
)

func ownKubeconfig() string {
	home, _ := os.UserHomeDir() // a service may have no home folder
	return filepath.Join(cmp.Or(home, "/"), ".kube", "config")
}

// defaultKubeconfig is the kubeconfig that holt kubectl uses too.
func defaultKubeconfig() string {
	return cmp.Or(os.Getenv("KUBECONFIG"), kubectl.FirstReadable(adminKubeconfig, ownKubeconfig()), adminKubeconfig, ownKubeconfig())
}

func kubeconfigFlag(cmd *cobra.Command, paths *string) {
	cmd.Flags().StringVar(paths, "kubeconfig", defaultKubeconfig(), "kubeconfig with the cluster and your credentials")
}

// connectAll returns a client of all the cluster's servers in the kubeconfig, and the current context's namespace.
func connectAll(ctx context.Context, paths string) (c *client.Client, namespace string, err error) {
	current, err := kubeconfig.Load(paths)
	if err != nil {
		return nil, "", err
	}
	c, err = current.ConnectAll(ctx, "holt/"+version)
	return c, current.Namespace, err
}

// withClient calls do with a client of only the server that the current context names. It is for commands that must not reach another
// cluster with the same CA, such as a restored copy, and for those that ask one particular server.
func withClient(ctx context.Context, paths string, do func(context.Context, *client.Client) error) error {
	c, err := kubeconfig.Connect(ctx, paths, "holt/"+version)
	if err != nil {
		return err
	}
	defer c.Close()
	err = do(ctx, c)
	if errors.Is(err, client.ErrNoAnswer) {
		return fmt.Errorf("%w\nThis command uses only the current context's address. Run holt status, which also tries the kubeconfig's other "+
			"addresses, or switch with holt kubectl config use-context NAME", err)
	}
	return err
}
