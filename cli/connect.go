package cli

import (
	"context"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/server"
)

const adminKubeconfig = server.DefaultDataDir + "/admin.kubeconfig"

func ownKubeconfig() string { return filepath.Join("/", os.Getenv("HOME"), ".kube/config") }

// defaultKubeconfig is the kubeconfig that holt kubectl uses too.
func defaultKubeconfig() string {
	if paths := os.Getenv("KUBECONFIG"); paths != "" {
		return paths
	}
	if unix.Access(adminKubeconfig, unix.R_OK) != nil && unix.Access(ownKubeconfig(), unix.R_OK) == nil {
		return ownKubeconfig()
	}
	return adminKubeconfig
}

func kubeconfigFlag(cmd *cobra.Command, paths *string) {
	cmd.Flags().StringVar(paths, "kubeconfig", defaultKubeconfig(), "kubeconfig with the cluster and your credentials")
}

// connect returns a client of the server that the kubeconfig's current context names.
func connect(ctx context.Context, paths string) (*client.Client, error) {
	return kubeconfig.Connect(ctx, paths, "holt/"+version)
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

// withClient calls do with the client of connect.
func withClient(ctx context.Context, paths string, do func(context.Context, *client.Client) error) error {
	c, err := connect(ctx, paths)
	if err != nil {
		return err
	}
	defer c.Close()
	return do(ctx, c)
}
