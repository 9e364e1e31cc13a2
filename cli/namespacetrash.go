package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/namespace"
)

func newNamespaceTrash() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "trash",
		Short: "List the deleted namespaces that can still be restored",
		Long: `List the deleted namespaces that can still be restored.

A deleted namespace goes to the trash with its objects and its pushed images, and stays for as long as its
volumes do; see holt volume trash. Only cluster administrators can use the trash.`,
		Example: `  holt namespace trash
  holt namespace trash -o json`,
		Args: arguments(),
	}
	output.add(cmd)
	cmd.AddCommand(newNamespaceTrashEmpty())
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		list, err := c.namespaces().Trash(ctx)
		if err != nil {
			return err
		}
		if output.isJSON() {
			return printJSON(cmd, list)
		}
		if len(list) == 0 {
			c.Note("No deleted namespace is in the trash. To see whether the trash is on, run: holt volume trash")
			return nil
		}
		if err := namespace.PrintTrash(cmd.OutOrStdout(), list, time.Now()); err != nil {
			return err
		}
		// Without the UID, the command would take a namespace that has been restored already back to its last recovery point.
		c.Note(fmt.Sprintf("\nTo bring one back, run: holt namespace restore %s --uid %s", list[0].Name, list[0].UID))
		return nil
	})
}

func newNamespaceTrashEmpty() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "empty NAME",
		Short: "Erase a deleted namespace's objects, images and volumes from the trash",
		Long: `Erase a deleted namespace's objects, images and volumes from the trash.

If several deleted namespaces had the name, pass the UID that holt namespace trash shows instead. The namespace's
backups are not erased, and neither is a volume that is retained or in use again.`,
		Example: "  holt namespace trash empty shop",
		Args:    arguments("NAME"),
	}
	yesFlag(cmd, &yes, "do not ask for confirmation")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		return c.namespaces().EmptyTrash(ctx, c.name, confirmation(cmd, c, yes))
	})
}

func (c volumeCall) namespaces() namespace.Cluster {
	return namespace.Cluster{API: c.API, Note: c.Note, Progress: c.Progress}
}

// noteTrashedNamespaces says that emptying the trash of volumes has left the namespaces alone. It stays silent if it cannot find out.
func noteTrashedNamespaces(ctx context.Context, c volumeCall) {
	list, _ := c.namespaces().Trash(ctx)
	if len(list) > 0 {
		c.Note(fmt.Sprintf("The objects and images of deleted namespaces (%d) are still in the trash; see holt namespace trash.", len(list)))
	}
}
