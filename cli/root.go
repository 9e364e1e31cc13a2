package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
)

// Main runs the command that args name and returns the process's exit code: 0, or 1 with the error on stderr.
func Main(args []string) int {
	if strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe") == "kubectl" {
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
	addGroup(root, "Set up a machine", newInstall(), newCheck(), newUpgrade(), newReset(), newServer(), newAgent())
	addGroup(root, "Ship your code", newDeploy(), newPush())
	addGroup(root, "Inspect and troubleshoot", newConsole(), newStatus(), newWhy(), newHistory(), newTail(), newPlan(), newDebug())
	addGroup(root, "Manage the cluster", newMember(), newSnapshot(), newKeys(), newRotate(), newVolume(), newImage(), newGateway())
	addGroup(root, "Grant access", newToken(), newKubeconfig(), newRevoke())
	addGroup(root, "Run a local cluster", newUp(), newDown(), newHosts(), newHost())
	addGroup(root, "Run kubectl", newKubectlCommands()...)
	root.AddCommand(newVersion())
	return root
}

// addGroup adds commands that the help lists under one heading.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddCommand(commands...)
	if !slices.ContainsFunc(commands, (*cobra.Command).IsAvailableCommand) {
		return // all of them need Linux
	}
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
}
