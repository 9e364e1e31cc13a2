package cli

import "github.com/spf13/cobra"

func newNamespace() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "namespace",
		Short: "Back up a namespace, and restore or copy it",
		Example: `  holt namespace backup shop
  holt namespace restore shop`,
		Args: arguments(),
		RunE: showHelp,
	}
	cmd.AddCommand(newNamespaceBackup(), newNamespaceBackups(), newNamespaceForget())
	cmd.AddCommand(newNamespaceTrash())
	cmd.AddCommand(newNamespaceRestore())
	return cmd
}
