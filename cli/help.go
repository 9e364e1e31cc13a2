package cli

import (
	"io"

	"github.com/spf13/cobra"
)

// newHelp replaces cobra's help command, which has no example and succeeds for a mistyped command.
func newHelp() *cobra.Command {
	return &cobra.Command{
		Use:     "help [COMMAND]...",
		Short:   "Show the help for a command",
		Example: "  holt help snapshot save",
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, rest, err := cmd.Root().Find(args)
			if err != nil {
				return err
			}
			if len(rest) > 0 && topic.HasAvailableSubCommands() {
				return unknownCommand(topic, rest[0])
			}
			topic.InitDefaultHelpFlag()
			return topic.Help()
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			topic, rest, err := cmd.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return withPrefix(subcommandNames(topic), typed), cobra.ShellCompDirectiveNoFileComp
		},
	}
}

// newCompletion replaces cobra's completion command, for the same reasons as newHelp.
func newCompletion() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "completion",
		Short: "Print a script that sets up completion in your shell",
		Long: `Print a script that sets up completion in your shell.

Besides commands and flags, the shell then completes contexts, namespaces and the names of objects in the cluster.`,
		Example: "  source <(holt completion bash)",
		Args:    arguments(),
		RunE:    showHelp,
	}
	cmd.AddCommand(
		newCompletionScript("bash", `  # Set up this shell. The script needs the bash-completion package.
  source <(holt completion bash)

  # Set up every new shell.
  holt completion bash > /etc/bash_completion.d/holt`, (*cobra.Command).GenBashCompletionV2),
		newCompletionScript("zsh", `  # Set up this shell. Run "autoload -U compinit; compinit" first if completion is off.
  source <(holt completion zsh)

  # Set up every new shell.
  holt completion zsh > "${fpath[1]}/_holt"`, writeZshCompletion),
		newCompletionScript("fish", "  holt completion fish > ~/.config/fish/completions/holt.fish", (*cobra.Command).GenFishCompletion),
		newCompletionScript("powershell", `  # Add this line to your PowerShell profile.
  holt completion powershell | Out-String | Invoke-Expression`, writePowerShellCompletion),
	)
	return cmd
}

func newCompletionScript(shell, example string, write func(root *cobra.Command, out io.Writer, descriptions bool) error) *cobra.Command {
	var noDescriptions bool
	cmd := &cobra.Command{
		Use:     shell,
		Short:   "Print the completion script for " + shell,
		Example: example,
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return write(cmd.Root(), rawOutput(cmd), !noDescriptions)
		},
	}
	cmd.Flags().BoolVar(&noDescriptions, "no-descriptions", false, "complete commands and flags without showing their descriptions")
	return cmd
}

func writeZshCompletion(root *cobra.Command, out io.Writer, descriptions bool) error {
	if descriptions {
		return root.GenZshCompletion(out)
	}
	return root.GenZshCompletionNoDesc(out)
}

func writePowerShellCompletion(root *cobra.Command, out io.Writer, descriptions bool) error {
	if descriptions {
		return root.GenPowerShellCompletionWithDesc(out)
	}
	return root.GenPowerShellCompletion(out)
}
