package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
)

// Main runs the command that args name and returns the process's exit code: 0, or 1 with the error on stderr.
func Main(args []string) int {
	if filepath.Base(os.Args[0]) == "kubectl" {
		fmt.Fprintf(os.Stderr, "holt: %v\n", runAsKubectl(args))
		return 1
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := newRoot()
	root.SetArgs(args)
	if err := root.ExecuteContext(ctx); err != nil {
		fmt.Fprintf(os.Stderr, "holt: %v\n", err)
		return 1
	}
	return 0
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "holt",
		Short:         "A clustered container orchestrator that speaks the Kubernetes API",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.AddCommand(newCheck(), newReset(), newDebug())
	root.AddCommand(newUp(), newDown(), newHosts(), newHost(), newServer(), newAgent(), newToken(), newKubeconfig(), newRevoke(), newMember(), newKeys(),
		newSnapshot(), newImage(), newGateway(), newStatus(), newWhy(), newPlan(), newVersion())
	root.AddCommand(newUpgrade())
	root.AddCommand(newInstall())
	addKubectl(root)
	return root
}
