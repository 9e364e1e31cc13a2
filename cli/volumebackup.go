package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/terminal"
)

func newVolumeBackup() *cobra.Command {
	var output outputFlag
	var all, allNamespaces bool
	cmd := &cobra.Command{
		Use:   "backup (CLAIM | --all | -A)",
		Short: "Back up a volume now",
		Long: `Back up a volume now.

CLAIM is the name of a PersistentVolumeClaim. Its pods keep running, except for a short pause, and their other
claims are backed up at the same instant. The servers need --backup-to. If you are a cluster administrator, the
command also backs up the cluster's state and its pushed images, so that a recovery has everything.

With --all or -A, the command takes a recovery point of each namespace, as holt namespace backup does. A recovery
takes a namespace's objects from its last point, so the backup of a single claim does not make those any newer.`,
		Example: `  holt volume backup data -n shop
  holt volume backup -A`,
		Args: func(cmd *cobra.Command, args []string) error {
			if !all && !allNamespaces {
				return arguments("CLAIM")(cmd, args)
			}
			if len(args) > 0 {
				return usageError(cmd, fmt.Sprintf("unexpected argument %q; pass either one claim, --all or -A", args[0]))
			}
			return nil
		},
	}
	output.add(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "back up all claims of the namespace")
	cmd.Flags().BoolVarP(&allNamespaces, "all-namespaces", "A", false, "back up all claims of all namespaces")
	volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) (err error) {
		var taken volume.Taken
		switch {
		case allNamespaces:
			taken, err = c.BackupAll(ctx, "")
		case all:
			taken, err = c.BackupAll(ctx, c.namespace)
		default:
			taken.Claims, err = c.Backup(ctx, c.namespace, c.name)
		}
		c.endProgress()
		switch {
		case output.isJSON():
			return errors.Join(err, printJSONLine(cmd, append([]holtapi.BackedUpClaim{}, taken.Claims...)))
		case len(taken.Claims) > 0:
			return errors.Join(err, volume.PrintBackups(cmd.OutOrStdout(), taken.Claims, time.Now()))
		case err == nil:
			c.Note("There are no claims to back up.")
		}
		return err
	})
	cmd.MarkFlagsMutuallyExclusive("namespace", "all-namespaces")
	return cmd
}

func newVolumeBackups() *cobra.Command {
	var output outputFlag
	var allNamespaces bool
	cmd := &cobra.Command{
		Use:   "backups [CLAIM]",
		Short: "Show how well the claims are protected, or list the backups of one",
		Long: `Show how well the claims are protected, or list the backups of one.

The list includes the PersistentVolumeClaims that have been deleted, for as long as they have backups. Times are
in the local time zone.`,
		Example: `  holt volume backups -A
  holt volume backups data -n shop`,
		Args: arguments("[CLAIM]"),
	}
	output.add(cmd)
	cmd.Flags().BoolVarP(&allNamespaces, "all-namespaces", "A", false, "show the claims of all namespaces")
	volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if allNamespaces && c.name != "" {
			return usageError(cmd, "-A cannot be combined with a claim; use -n to select its namespace")
		}
		if allNamespaces {
			c.namespace = ""
		}
		claims, err := c.Backups(ctx, c.namespace, c.name)
		if err != nil {
			return err
		}
		if output.isJSON() {
			return printJSONLine(cmd, claims)
		}
		printTable := volume.PrintProtection
		if c.name != "" {
			printTable = volume.PrintBackups
		}
		if err := printTable(cmd.OutOrStdout(), claims, time.Now()); err != nil {
			return err
		}
		if notes := volume.BackupNotes(claims); len(notes) > 0 {
			c.Note("\n" + strings.Join(notes, "\n"))
		}
		return nil
	})
	cmd.MarkFlagsMutuallyExclusive("namespace", "all-namespaces")
	return cmd
}

// selectionFlags adds the flags that choose one of a claim's backups.
func selectionFlags(cmd *cobra.Command, s *volume.Selection) {
	cmd.Flags().StringVar(&s.ID, "backup", "", "`ID` of the backup, as shown by holt volume backups CLAIM (default: the newest)")
	cmd.Flags().Func("at", "use the newest backup from this `time` or before, such as 06:00, \"2026-03-01 06:00\" or 2d", func(text string) (err error) {
		s.At, err = parseTime(text, time.Now())
		return err
	})
	cmd.MarkFlagsMutuallyExclusive("backup", "at")
}

func newVolumeRestore() *cobra.Command {
	var o volume.Restore
	var inPlace, yes, noBackup, all bool
	var from string
	cmd := &cobra.Command{
		Use:   "restore (CLAIM | --all --from NODE)",
		Short: "Restore a volume from a backup",
		Long: `Restore a volume from a backup.

By default, the backup goes into a new PersistentVolumeClaim, which is named after CLAIM and the time of the
backup. If CLAIM has been deleted, the new claim gets its name. Pods that use the new claim wait until its data
is complete.

With --in-place, the backup replaces the data of CLAIM, which no pod may be using. The old data stays until the
restored data has been verified, so there must be room for both. The old data of a local volume then goes to
the trash. Before that, the command takes a recovery point of the namespace, unless the data is gone.

When a node is lost for good, delete its Node, and pass --all --from NODE. That restores the claims of all
namespaces whose only data was on that node, each from its newest backup.`,
		Example: `  holt volume restore data -n shop --at 06:00 --to data-old
  holt volume restore data -n shop --in-place
  holt volume restore --all --from agent-2`,
		Args: func(cmd *cobra.Command, args []string) error {
			if all {
				return arguments()(cmd, args)
			}
			return arguments("CLAIM")(cmd, args)
		},
	}
	selectionFlags(cmd, &o.Selection)
	f := cmd.Flags()
	f.StringVar(&o.To, "to", "", "name of the new claim")
	f.StringVar(&o.Class, "storage-class", "", "storage class of the new claim (default: the class of the original)")
	f.StringVar(&o.Node, "node", "", "node on which to create a new volume (default: the node that the backup was taken on)")
	completeFlag(cmd, "node", nodeNames)
	f.BoolVar(&inPlace, "in-place", false, "replace the data of CLAIM, instead of creating a new claim")
	yesFlag(cmd, &yes, "do not ask before --in-place replaces the data")
	noBackupFlag(cmd, &noBackup, "do not take a recovery point before --in-place replaces the data")
	f.BoolVar(&all, "all", false, "restore all volumes of the lost node that --from names")
	f.StringVar(&from, "from", "", "the lost `node` whose volumes --all restores")
	cmd.MarkFlagsRequiredTogether("all", "from")
	for _, other := range []string{"to", "storage-class", "backup", "at"} {
		cmd.MarkFlagsMutuallyExclusive("all", other)
	}
	cmd.MarkFlagsMutuallyExclusive("in-place", "to")
	cmd.MarkFlagsMutuallyExclusive("in-place", "storage-class")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) (err error) {
		if all && cmd.Flags().Changed("namespace") {
			return usageError(cmd, "--all restores the volumes of all namespaces, so it cannot be combined with -n")
		}
		if all {
			return c.RestoreNode(ctx, from, o.Node, confirmation(cmd, c, yes))
		}
		o.Namespace = c.namespace
		o.Claim = c.name
		if o.To != "" {
			if o.To, err = objectName(o.To); err != nil {
				return err
			}
		}
		if inPlace {
			o.Confirm = func(question string) error { return confirm(cmd, yes, question) }
			o.Safeguard = safeguard(cmd, noBackup)
		}
		name, err := c.Restore(ctx, o)
		if err != nil {
			return err
		}
		c.Note("Restored and verified PVC " + name + ".")
		return nil
	})
}

func noBackupFlag(cmd *cobra.Command, noBackup *bool, usage string) {
	cmd.Flags().BoolVar(noBackup, "no-backup", false, usage)
}

// safeguard returns nil if the user wants no recovery point. --yes does not answer its question, because it only agrees to a plan
// that has a recovery point.
func safeguard(cmd *cobra.Command, noBackup bool) *volume.Safeguard {
	if noBackup {
		return nil
	}
	if !terminal.Interactive() {
		return &volume.Safeguard{}
	}
	return &volume.Safeguard{ConfirmWithout: func() error { return askYes(cmd, "Type yes to continue without a recovery point: ") }}
}

// confirm asks, unless --yes has answered already.
func confirm(cmd *cobra.Command, yes bool, question string) error {
	if yes {
		return nil
	}
	return askYes(cmd, question)
}

func newVolumeDump() *cobra.Command {
	var selection volume.Selection
	cmd := &cobra.Command{
		Use:   "dump CLAIM",
		Short: "Print the saved output of a pod's backup command",
		Long: `Print the saved output of a pod's backup command.

If a pod has the annotation volumes.holt.dev/backup-command, the backups of its PersistentVolumeClaim hold the
output of that command instead of the volume's files.`,
		Example: "  holt volume dump data-db-0 -n shop > dump.sql",
		Args:    arguments("CLAIM"),
	}
	selectionFlags(cmd, &selection)
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if err := protectOutput(cmd); err != nil {
			return err
		}
		return c.Dump(ctx, c.namespace, c.name, selection, rawOutput(cmd))
	})
}

func newVolumeForget() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "forget VOLUME",
		Short: "Delete the backups of a volume that is no longer needed",
		Long: `Delete the backups of a volume that is no longer needed.

The last backup of a volume never expires, so it stays until you run this command. VOLUME is the name that holt
volume backups CLAIM shows. If the volume is still in use and being backed up, only its damaged backups are
deleted.`,
		Example: "  holt volume forget pvc-6f1c2a9e",
		Args:    arguments("VOLUME"),
	}
	yesFlag(cmd, &yes, "do not ask for confirmation")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		question := "This deletes the backups of volume " + c.name + " for good.\nType yes to continue: "
		if err := confirm(cmd, yes, question); err != nil {
			return err
		}
		return c.Forget(ctx, c.name)
	})
}
