package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// This file has the commands for data that no claim uses.

func newVolumeAdopt() *cobra.Command {
	var o volume.Adoption
	cmd := &cobra.Command{
		Use:   "adopt VOLUME [CLAIM]",
		Short: "Attach data that is on a node's disk to a PersistentVolumeClaim",
		Long: `Attach data that is on a node's disk to a PersistentVolumeClaim.

VOLUME is a name from holt volume list. Its data may be in the trash, may have lost its record in a restore,
may be on another node than its record says, or may have been retained. The command never erases anything, and
you can run it again after an interruption. It needs the rights of a cluster administrator.

If the claim does not exist, it is created, so you can choose the name that a StatefulSet expects. If it has
other data, pass --replace. That data is then kept, and holt volume list shows it. You can leave out CLAIM if
the volume still belongs to one. To switch a volume to another copy of its data, name that copy with --node.

The two replicas of a replicated volume are adopted together, and the newer one is used. Adopting only one
of them needs --accept-loss, because it may lack the latest writes.`,
		Example: `  holt volume adopt pvc-6f1c2a9e data-db-0 -n shop
  holt volume adopt pvc-6f1c2a9e data-db-0 -n shop --node agent-2 --replace`,
		Args: arguments("VOLUME", "[CLAIM]"),
	}
	cmd.Flags().StringVar(&o.Node, "node", "", "node whose data to use, if several nodes have some")
	completeFlag(cmd, "node", nodeNames)
	cmd.Flags().BoolVar(&o.Replace, "replace", false, "use this data instead of the data that the claim has, which is kept")
	cmd.Flags().BoolVar(&o.AcceptLoss, "accept-loss", false, "use a single replica, even though it may lack the latest writes")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, args []string) error {
		o.Volume = c.name
		o.Namespace = c.namespace
		if len(args) > 1 {
			var err error
			if o.Claim, err = objectName(args[1]); err != nil {
				return err
			}
		}
		return c.Adopt(ctx, o)
	})
}

// confirmation shows a plan, and asks whether to go ahead unless yes is set.
func confirmation(cmd *cobra.Command, c volumeCall, yes bool) volume.Confirm {
	return func(plan string) error {
		c.Note(plan)
		if yes {
			return nil
		}
		return askYes(cmd, "Type yes to continue: ")
	}
}

func newVolumeDiscard() *cobra.Command {
	var node string
	var yes bool
	cmd := &cobra.Command{
		Use:   "discard VOLUME",
		Short: "Delete data that no PersistentVolumeClaim uses",
		Long: `Delete data that no PersistentVolumeClaim uses.

VOLUME is a name that holt volume list shows without a claim. Holt never deletes such data by itself. The data
goes to the trash if that is on, and is erased otherwise.`,
		Example: "  holt volume discard pvc-6f1c2a9e --node agent-2",
		Args:    arguments("VOLUME"),
	}
	cmd.Flags().StringVar(&node, "node", "", "only discard the data on this node")
	completeFlag(cmd, "node", nodeNames)
	yesFlag(cmd, &yes, "do not ask for confirmation")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		return c.Discard(ctx, c.name, node, confirmation(cmd, c, yes))
	})
}

func newVolumeTrash() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "trash",
		Short: "Show, empty, or turn on or off the trash of deleted volumes",
		Long: `Show, empty, or turn on or off the trash of deleted volumes.

While the trash is on, the nodes keep the data of a deleted volume for a day, and holt volume adopt brings it
back. A node that is short of disk space erases its oldest trash earlier. The trash is on by default.`,
		Example: `  holt volume trash
  holt volume trash on`,
		Args: arguments(),
	}
	output.add(cmd)
	cmd.AddCommand(newVolumeTrashOn(), newVolumeTrashOff(), newVolumeTrashEmpty())
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		trash, err := c.Trash(ctx)
		if err != nil {
			return err
		}
		if output.isJSON() {
			return printJSON(cmd, trash)
		}
		setting := "The trash is off, so deleting a volume erases its data. To turn it on, run: holt volume trash on"
		if trash.On {
			setting = "The trash is on, and keeps the data of a deleted volume for " + trash.Keep + "."
		}
		if _, err := fmt.Fprintln(cmd.OutOrStdout(), setting); err != nil || len(trash.Volumes) == 0 {
			return err
		}
		return printVolumes(cmd, c, trash.Volumes)
	})
}

func newVolumeTrashOn() *cobra.Command {
	var keep time.Duration
	cmd := &cobra.Command{
		Use:   "on",
		Short: "Keep the data of deleted volumes for a while",
		Example: `  holt volume trash on
  holt volume trash on --keep 72h`,
		Args: arguments(),
	}
	durationFlag(cmd.Flags(), &keep, "keep", volumedata.DefaultKeep, "how long to keep the data of volumes that are deleted from now on")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if keep <= 0 {
			return usageError(cmd, "--keep must be positive; to keep nothing, run holt volume trash off")
		}
		if err := c.TurnTrashOn(ctx, keep); err != nil {
			return err
		}
		c.Note("The trash is on, and keeps the data of a deleted volume for " + keep.String() + ".")
		return nil
	})
}

func newVolumeTrashOff() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "off",
		Short:   "Erase the data of deleted volumes right away",
		Example: "  holt volume trash off",
		Args:    arguments(),
	}
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if err := c.TurnTrashOff(ctx); err != nil {
			return err
		}
		c.Note("The trash is off. What it already contains stays until its time is up, or until you run: holt volume trash empty")
		return nil
	})
}

func newVolumeTrashEmpty() *cobra.Command {
	var node string
	var yes bool
	cmd := &cobra.Command{
		Use:   "empty [VOLUME]",
		Short: "Erase the data in the trash",
		Long: `Erase the data in the trash.

Data stays if a volume with its name exists again, for example after a restore.`,
		Example: `  holt volume trash empty
  holt volume trash empty --node agent-1 --yes`,
		Args: arguments("[VOLUME]"),
	}
	cmd.Flags().StringVar(&node, "node", "", "only erase the trash of this node")
	completeFlag(cmd, "node", nodeNames)
	yesFlag(cmd, &yes, "do not ask for confirmation")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if err := c.EmptyTrash(ctx, c.name, node, confirmation(cmd, c, yes)); err != nil {
			return err
		}
		if c.name == "" && node == "" {
			noteTrashedNamespaces(ctx, c)
		}
		return nil
	})
}
