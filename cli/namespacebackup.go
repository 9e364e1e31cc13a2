package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/namespace"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/holtapi"
)

// pointsCommand sets up a command that takes [NAMESPACE] or -A. For -A, run gets an empty name.
func pointsCommand(cmd *cobra.Command, allUsage string, run func(ctx context.Context, c volumeCall, name string) error) *cobra.Command {
	var all bool
	cmd.Flags().BoolVarP(&all, "all-namespaces", "A", false, allUsage)
	cmd.ValidArgsFunction = completeArgument(namespaceNames)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if all && len(args) > 0 {
			return usageError(cmd, fmt.Sprintf("unexpected argument %q; pass either one namespace or -A", args[0]))
		}
		return arguments("[NAMESPACE]")(cmd, args)
	}
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if all {
			return run(ctx, c, "")
		}
		return run(ctx, c, cmp.Or(c.name, c.namespace))
	})
}

func newNamespaceBackup() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "backup [NAMESPACE | -A]",
		Short: "Take a recovery point of a namespace now",
		Long: `Take a recovery point of a namespace now.

A recovery point holds the namespace's objects, its pushed images and a backup of each of its volumes. The pods
keep running, except for a short pause. The servers need --backup-to. NAMESPACE defaults to the context's.

With -A, the command passes over the namespaces that have neither volumes nor new objects. If you are a cluster
administrator, it always ends with a backup of the cluster's state, so that a recovery has everything.`,
		Example: `  holt namespace backup shop
  holt namespace backup -A`,
	}
	output.add(cmd)
	return pointsCommand(cmd, "back up all namespaces", func(ctx context.Context, c volumeCall, name string) error {
		taken, err := takePoints(ctx, c, name)
		points := taken.Points
		c.endProgress()
		switch {
		case output.isJSON():
			return errors.Join(err, printJSON(cmd, append([]holtapi.RecoveryPoint{}, points...)))
		case len(points) > 0:
			// The error has the rest.
			complete := slices.DeleteFunc(slices.Clone(points), func(p holtapi.RecoveryPoint) bool { return !p.Complete })
			return errors.Join(err, printPoints(cmd, c, points, namespace.PointNotes(complete)))
		case len(taken.Claims) > 0:
			c.Note("Backed up the PVCs one by one; see holt volume backups -A.")
		case err == nil:
			c.Note("No namespace has anything to back up.")
		}
		return err
	})
}

func takePoints(ctx context.Context, c volumeCall, name string) (volume.Taken, error) {
	if name == "" {
		return c.BackupAll(ctx, "")
	}
	point, err := c.namespaces().TakePoint(ctx, name, "")
	if err != nil {
		return volume.Taken{}, err
	}
	return volume.Taken{Points: []holtapi.RecoveryPoint{point}}, errors.Join(volume.WhyIncomplete(point), c.BackUpState(ctx))
}

func printPoints(cmd *cobra.Command, c volumeCall, points []holtapi.RecoveryPoint, notes []string) error {
	if err := volume.PrintPoints(cmd.OutOrStdout(), points, time.Now()); err != nil {
		return err
	}
	if len(notes) > 0 {
		c.Note("\n" + strings.Join(notes, "\n"))
	}
	return nil
}

func newNamespaceBackups() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "backups [NAMESPACE | -A]",
		Short: "List the recovery points of a namespace",
		Long: `List the recovery points of a namespace, the newest first.

NAMESPACE defaults to the context's. Cluster administrators also see the points of deleted namespaces. Times are
in the local time zone.`,
		Example: `  holt namespace backups shop
  holt namespace backups -A -o json`,
	}
	output.add(cmd)
	return pointsCommand(cmd, "list the points of all namespaces", func(ctx context.Context, c volumeCall, name string) error {
		points, err := c.namespaces().Points(ctx, name)
		switch {
		case err != nil:
			return err
		case output.isJSON():
			return printJSON(cmd, points)
		case len(points) == 0:
			c.Note("There are no recovery points. To take one, run: holt namespace backup " + cmp.Or(name, "-A"))
			return nil
		}
		return printPoints(cmd, c, points, namespace.PointNotes(points))
	})
}

func newNamespaceForget() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "forget NAMESPACE",
		Short: "Delete the recovery points of a deleted namespace",
		Long: `Delete the recovery points of a deleted namespace.

The last recovery point of a namespace never expires, so it stays until you run this command. A namespace that
has the name now keeps its own points, and those of the namespace that it was restored from. To delete the
backups of the volumes too, use holt volume forget.`,
		Example: "  holt namespace forget shop",
		Args:    arguments("NAMESPACE"),
	}
	yesFlag(cmd, &yes, "do not ask for confirmation")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		question := "This deletes the recovery points of the deleted namespace " + c.name + " for good.\nType yes to continue: "
		if err := confirm(cmd, yes, question); err != nil {
			return err
		}
		return c.ForgetPoints(ctx, c.name)
	})
}
