package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
)

func newSnapshot() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Back up the cluster's state, and inspect or restore a backup",
		Long: `Back up the cluster's state, and inspect or restore a backup.

Wherever these commands take a FILE, you can also give s3://BUCKET/NAME.`,
		Example: `  holt snapshot save state.holt
  holt snapshot inspect state.holt`,
		Args: arguments(),
		RunE: showHelp,
	}
	cmd.AddCommand(newSnapshotSave(), newSnapshotInspect(), newSnapshotRestore(), newSnapshotRestoreImages(), newSnapshotList())
	addDrill(cmd)
	return cmd
}

// backupClient returns a client that shows the progress of an operation, "backup" or "restore", in bar.
func backupClient(c *client.Client, bar *progress.Bar, operation string) *backup.Client {
	backups := backup.NewClient(c)
	backups.Progress = bar.Show
	backups.Repeating = func(cause error) { bar.Note("restarting the " + operation + ": " + cause.Error()) }
	return backups
}

// readBackup calls read with the content of a file or of an object in S3, and shows the progress under the label step.
func readBackup(cmd *cobra.Command, store s3.Config, source, step string, read func(io.Reader) error) error {
	bar := progress.New(cmd.ErrOrStderr())
	defer bar.End()
	err := backup.Fetch(cmd.Context(), store, source, bar.Show, func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return read(backup.Progress(bar.Show).File(step, f))
	})
	return explainUnreadableBackup(source, err)
}

// explainUnreadableBackup adds the next step to an error that means that this machine lacks the backup's key, or lacks a
// file that is named like a scheduled backup.
func explainUnreadableBackup(source string, err error) error {
	if errors.Is(err, backup.ErrSealed) {
		return fmt.Errorf("%w; %s", err, backup.SealedAdvice)
	}
	pathErr, ok := errors.AsType[*fs.PathError](err)
	isMissing := ok && pathErr.Path == source && errors.Is(pathErr, fs.ErrNotExist)
	hasServersPrefix := strings.HasPrefix(source, "holt-") || strings.HasPrefix(source, "before-restore-")
	if isMissing && hasServersPrefix && strings.HasSuffix(source, ".snapshot") {
		return fmt.Errorf("%w\nScheduled backups are files on the servers, by default in /var/lib/holt/server/snapshots "+
			"(see the server's --snapshot-dir).\nCopy the file to this machine, or run the command on that server with the full path.\n"+
			"To restore it from there, run: holt snapshot restore %s --from-server SERVER", err, source)
	}
	return err
}

func newSnapshotSave() *cobra.Command {
	var output outputFlag
	var store s3.Config
	var cluster clusterFlags
	var images string
	var plain, force bool
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the cluster's current state to a file while the cluster keeps running",
		Long: `Save the cluster's current state to a file while the cluster keeps running.

The file contains everything that was written before the command started, at a single revision. It is
encrypted with the cluster's key ring, so run holt keys export too and store the key ring somewhere else.
Otherwise, losing the cluster makes the backup unreadable.

With --plain the file is not encrypted, and anyone who has it can read all Secrets.`,
		Example: `  holt snapshot save state.holt
  holt snapshot save s3://backups/state.holt --images s3://backups/images`,
		Args: arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cluster.withClient(cmd.Context(), func(_ context.Context, c *client.Client) error {
				bar := progress.New(cmd.ErrOrStderr())
				header, err := backupClient(c, bar, "backup").SaveTo(cmd.Context(), store, args[0], plain, force)
				bar.End()
				if err != nil {
					return fmt.Errorf("save the backup: %w", err)
				}
				if header.Key != "" {
					// markSaved only warns if it fails, because the backup is already saved.
					markSaved(cmd, c, header.Key)
				}
				// Save the images even if printing fails, and return both errors.
				if output.isJSON() {
					err = printJSON(cmd, header)
					return errors.Join(err, saveImages(cmd, cmd.ErrOrStderr(), c, store, images, header))
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s contains %d objects at revision %d, %s\n",
					args[0], header.Objects, header.Revision, describeEncryption(header))
				return errors.Join(err, saveImages(cmd, cmd.OutOrStdout(), c, store, images, header))
			})
		},
	}
	cluster.add(cmd)
	output.add(cmd)
	cmd.Flags().StringVar(&images, "images", "",
		"also copy pushed images to this `directory` or s3://BUCKET/PREFIX; several backups can share it")
	cmd.Flags().BoolVar(&plain, "plain", false, "do not encrypt the file or the images")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite the file if it exists")
	s3Flags(cmd, &store)
	return cmd
}

func describeEncryption(header backup.Header) string {
	if header.Key == "" {
		return "not encrypted"
	}
	if header.RecoveryKey != "" {
		return "encrypted with key " + header.Key + ", which recovery key " + header.RecoveryKey + " opens"
	}
	return "encrypted with key " + header.Key
}

func newSnapshotInspect() *cobra.Command {
	var store s3.Config
	var output outputFlag
	var keyring string
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a snapshot and show what it contains, without a cluster",
		Long: `Verify a snapshot and show what it contains, without a cluster.

The checksum is always verified. To show and verify the contents of an encrypted snapshot, the command needs
the key ring.`,
		Example: "  holt snapshot inspect state.holt --keyring keyring.json",
		Args:    arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ring, err := readRing(cmd.Context(), keyring, store, args[0])
			if err != nil {
				return err
			}
			var report backup.Report
			err = readBackup(cmd, store, args[0], "checking", func(file io.Reader) (err error) {
				if report, err = backup.Inspect(file, ring); err != nil {
					return fmt.Errorf("%s: %w", args[0], err)
				}
				return nil
			})
			if err != nil {
				return err
			}
			if output.isJSON() {
				return printJSON(cmd, report)
			}
			return printReport(cmd.OutOrStdout(), report)
		},
	}
	cmd.Flags().StringVar(&keyring, "keyring", "", "key ring file, as printed by holt keys export")
	output.add(cmd)
	s3Flags(cmd, &store)
	return cmd
}

func printReport(w io.Writer, r backup.Report) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	rows := []struct{ label, value string }{
		{"created", r.Created.Format(time.RFC3339)},
		{"server", r.Server},
		{"cluster", r.Cluster},
		{"holt", r.Holt},
		{"kubernetes", r.Kubernetes},
		{"pods", r.ClusterCIDR},
		{"services", r.ServiceCIDR},
		{"revision", fmt.Sprint(r.Revision)},
		{"index", fmt.Sprint(r.Index)},
		{"objects", fmt.Sprint(r.Objects)},
		{"digest", r.Digest},
		{"encryption", describeEncryption(r.Header)},
		{"checksum", "correct"},
	}
	for _, row := range rows {
		fmt.Fprintf(t, "%s\t%s\n", row.label, row.value)
	}
	if !r.Opened {
		fmt.Fprintln(t, "\nTo show and verify the contents, pass the key ring with --keyring.")
		return t.Flush()
	}
	fmt.Fprintln(t, "\nRESOURCE\tOBJECTS\tBYTES")
	for _, resource := range slices.Sorted(maps.Keys(r.Usage)) {
		fmt.Fprintf(t, "%s\t%d\t%d\n", resource, r.Usage[resource].Objects, r.Usage[resource].Bytes)
	}
	return t.Flush()
}

// restoreFlags are the flags of holt snapshot restore.
type restoreFlags struct {
	output       outputFlag
	store        s3.Config
	keyring      string
	fromServer   string
	noBackup     bool
	roleBindings bool
	yes          bool
}

func newSnapshotRestore() *cobra.Command {
	var flags restoreFlags
	var cluster clusterFlags
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the state of a running cluster with a snapshot",
		Long: `Replace the state of a running cluster with a snapshot.

Objects that were created after the snapshot disappear, deleted objects come back, and pods start or stop to
match. The cluster keeps only its identity: its CA, keys, tokens and servers. Revisions never go backwards,
and clients read everything again.

Running pods stay where they are, and surplus ones get their grace period. No finished Job or run of a CronJob
is repeated. Role bindings that have been deleted since the snapshot, or have lost subjects, are listed and left
out, unless you pass --role-bindings.

Without --yes, the command lists what the restore would do, changes nothing, and exits with code 1.
With --yes, the leader first saves the present state on its disk, and the command prints how to undo the restore.
A restore cancels the pending deletions of volumes in the backup, and never turns Retain back into Delete.

If the command fails, the cluster keeps its old state. If it reports that the outcome is unknown, the cluster
has either the old or the new state, and all servers agree on which.

If the cluster does not have the snapshot's key, because the key was dropped or belongs to another cluster,
pass --keyring with a file from holt keys export that contains the key. The snapshot is then decrypted on this
machine and sent to the server over TLS; the key ring itself is never sent. If all servers are lost, see
holt server restore --help.`,
		Example: `  holt snapshot restore state.holt
  holt snapshot restore state.holt --yes
  holt snapshot restore holt-20261226T075039Z.snapshot --from-server server-1 --yes`,
		Args: arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			export, err := readExport("--keyring", flags.keyring)
			if err != nil {
				return err
			}
			return cluster.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if err := c.RequireLeader(ctx); err != nil {
					return err
				}
				if flags.yes {
					return flags.restore(cmd, c, args[0], export)
				}
				return flags.preview(cmd, c, args[0], export)
			})
		},
	}
	cluster.add(cmd)
	flags.output.add(cmd)
	cmd.Flags().StringVar(&flags.keyring, "keyring", "",
		"key ring file with the snapshot's key, if that key was dropped or belongs to another cluster")
	cmd.Flags().StringVar(&flags.fromServer, "from-server", "",
		"take FILE from the backups on the disk of this `server`, as holt snapshot list shows them")
	cmd.Flags().BoolVar(&flags.noBackup, "no-backup", false, "do not save the present state first, so the restore cannot be undone")
	cmd.Flags().BoolVar(&flags.roleBindings, "role-bindings", false, "also restore role bindings and subjects that have been deleted since the snapshot")
	yesFlag(cmd, &flags.yes, "confirm that you want to replace the cluster's state")
	s3Flags(cmd, &flags.store)
	return cmd
}

// withBackup calls use with a client, the path of the backup on this machine, and the keys that the export has for it.
func (f *restoreFlags) withBackup(cmd *cobra.Command, c *client.Client, source string, export recoverykey.Export,
	use func(*backup.Client, string, encryption.Ring) error) error {
	bar := progress.New(cmd.ErrOrStderr())
	defer bar.End()
	backups := backupClient(c, bar, "restore")
	backups.Options.NoBackup = f.noBackup
	backups.Options.RoleBindings = f.roleBindings
	usePath := func(path string) error {
		ring, err := backup.OpenKeys(cmd.Context(), f.store, path, export)
		if err != nil {
			return err
		}
		return use(backups, path, ring)
	}
	if f.fromServer != "" {
		return explainUnreadableBackup(source, backups.FetchStored(cmd.Context(), f.fromServer, source, usePath))
	}
	return explainUnreadableBackup(source, backup.Fetch(cmd.Context(), f.store, source, bar.Show, usePath))
}

// preview prints what the restore would do. It always fails, so that no script takes it for a restore.
func (f *restoreFlags) preview(cmd *cobra.Command, c *client.Client, source string, export recoverykey.Export) error {
	const unconfirmed = "nothing was changed, because a restore replaces everything in the cluster; pass --yes to confirm"
	var plan holtapi.RestorePlan
	err := f.withBackup(cmd, c, source, export, func(backups *backup.Client, path string, ring encryption.Ring) (err error) {
		plan, err = backups.Preview(cmd.Context(), path, ring)
		return err
	})
	switch {
	case err != nil:
		return err
	case f.output.isJSON():
		err = printJSON(cmd, plan)
	default:
		err = printPreview(cmd, plan)
	}
	return errors.Join(err, errors.New(unconfirmed))
}

func (f *restoreFlags) restore(cmd *cobra.Command, c *client.Client, source string, export recoverykey.Export) error {
	var answer holtapi.RestoreAnswer
	err := f.withBackup(cmd, c, source, export, func(backups *backup.Client, path string, ring encryption.Ring) (err error) {
		if _, err := os.Stat(path); err != nil {
			return err
		}
		if err := backups.PinState(cmd.Context()); err != nil {
			return err
		}
		answer, err = backups.Restore(cmd.Context(), path, ring)
		return err
	})
	if err != nil {
		return err
	}
	if f.output.isJSON() {
		return printJSON(cmd, answer)
	}
	return printRestoreAnswer(cmd, answer)
}

func newSnapshotList() *cobra.Command {
	var output outputFlag
	var store s3.Config
	var cluster clusterFlags
	var fromServer string
	cmd := &cobra.Command{
		Use:   "list [LOCATION]",
		Short: "List the backups on a server, or the files in a bucket or directory",
		Long: `List the backups on a server, or the files in a bucket or directory.

Without an argument, the command lists the backups on the disk of the server that the context points to, or of
the server in --from-server. These are its scheduled backups, and the ones that it saved before restores.

LOCATION is s3://BUCKET/PREFIX or a directory on this machine, such as the value of --backup-to. The list
leaves out the files of volume backups.`,
		Example: `  holt snapshot list
  holt snapshot list s3://backups/holt`,
		Args: arguments("[LOCATION]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && fromServer != "" {
				return errors.New("pass either a location or --from-server, but not both")
			}
			if len(args) == 1 {
				files, err := backup.ListAt(cmd.Context(), store, args[0])
				if err != nil {
					return err
				}
				return printFiles(cmd, files, output)
			}
			return cluster.withClient(cmd.Context(), func(_ context.Context, c *client.Client) error {
				entries, err := listBackups(cmd.Context(), backup.NewClient(c), fromServer)
				if err != nil {
					return err
				}
				if output.isJSON() {
					return printJSON(cmd, append([]backup.Entry{}, entries...)) // an empty list is [], not null
				}
				return printEntries(cmd.OutOrStdout(), entries)
			})
		},
	}
	cluster.add(cmd)
	output.add(cmd)
	cmd.Flags().StringVar(&fromServer, "from-server", "", "list the backups on the disk of this `server`")
	s3Flags(cmd, &store)
	return cmd
}

func listBackups(ctx context.Context, backups *backup.Client, server string) ([]backup.Entry, error) {
	if server == "" {
		return backups.List(ctx)
	}
	return backups.ListOf(ctx, server)
}

func printEntries(w io.Writer, entries []backup.Entry) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tSERVER\tCREATED\tREVISION\tOBJECTS\tBYTES\tKEY")
	for _, e := range entries {
		if e.Error != "" {
			fmt.Fprintf(t, "%s\t%s\n", e.Name, strings.ReplaceAll(e.Error, "\t", " "))
			continue
		}
		key := e.Key
		if key == "" {
			key = "-"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%d\t%s\n", e.Name, e.Server, e.Created.Format(time.RFC3339), e.Revision, e.Objects, e.Bytes, key)
	}
	return t.Flush()
}
