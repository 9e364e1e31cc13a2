package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/terminal"
)

// Main runs the command in args and returns the process's exit code. If the command fails, Main prints the error to
// stderr and returns 1.
func Main(args []string) int {
	if strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe") == "kubectl" {
		err := runAsKubectl(args) // returns only if kubectl could not be started
		fmt.Fprintf(os.Stderr, "holt: %v\n", err)
		return 1
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := execute(ctx, args, os.Stdout, os.Stderr)
	if errors.Is(err, errProblems) {
		return exitProblems
	}
	if code, ok := errors.AsType[exitCodeError](err); ok {
		return int(code)
	}
	if err != nil {
		fmt.Fprintf(terminal.Filter(os.Stderr), "holt: %v\n", err)
		return 1
	}
	return 0
}

// execute runs a command. Everything that the command prints passes through terminal.Filter, because names, messages
// and logs from a cluster could otherwise control the user's terminal.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	root := newRoot()
	root.SetOut(terminal.Filter(stdout))
	root.SetErr(terminal.Filter(stderr))
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil {
		err = shortenUnavailable(err)
		err = explainForbidden(cmd, err)
		return explainUnreachable(cmd, err)
	}
	return mistypedSubcommand(cmd)
}

func newRoot() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:   "holt",
		Short: "A clustered container orchestrator that speaks the Kubernetes API",
		Example: `  # See how the cluster is doing.
  holt status

  # Run the compose.yaml in the current directory.
  holt deploy

  # Find out why a Deployment does not work.
  holt why deployment/web -n shop`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if showVersion {
				return printVersion(cmd)
			}
			return cmd.Help()
		},
	}
	root.Flags().BoolVar(&showVersion, "version", false, "print the version of holt")
	root.SetFlagErrorFunc(flagError)
	root.SetHelpCommand(newHelp())
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if mistypedSubcommand(cmd) == nil { // otherwise execute reports the mistake
			printHelp(cmd, args)
		}
	})
	addGroup(root, "Set up a machine", newInstall(), newCheck(), newUpgrade(), newReset(), newServer(), newAgent(), newCompletion())
	addGroup(root, "Ship your code", newDeploy(), newProject(), newPush())
	addGroup(root, "Inspect and troubleshoot", newConsole(), newStatus(), newWhy(), newHistory(), newTail(), newPlan(), newDebug())
	addGroup(root, "Manage the cluster", newAlerts(), newMember(), newSnapshot(), newKeys(), newRotate(), newNamespace(), newVolume(),
		newImage(), newGateway())
	addGroup(root, "Grant access", newToken(), newKubeconfig(), newRevoke())
	addGroup(root, "Run a local cluster", newUp(), newDown(), newHosts(), newHost())
	addGroup(root, "Run kubectl", newKubectlCommands()...)
	root.AddCommand(newVersion())
	applyConventions(root)
	return root
}

// applyConventions gives every list command the alias ls, and keeps the shell from offering file names to the commands
// that take no arguments.
func applyConventions(cmd *cobra.Command) {
	if cmd.Name() == "list" {
		cmd.Aliases = append(cmd.Aliases, "ls")
	}
	if cmd.ValidArgsFunction == nil && cmd.Use == cmd.Name() {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for _, sub := range cmd.Commands() {
		applyConventions(sub)
	}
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
