package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi/snapshotapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
)

func newSnapshot() *cobra.Command {
	cmd := &cobra.Command{
		Use: "snapshot", Short: "Back up the cluster's state to a file, inspect a backup, and restore it",
		Long: "Back up the cluster's state to a file, inspect a backup, and restore it.\n\nEach FILE may be s3://BUCKET/NAME.",
		// With both of these cobra refuses an unknown verb; it would print the help and succeed.
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newSnapshotSave(), newSnapshotInspect(), newSnapshotRestore(), newSnapshotRestoreImages(), newSnapshotList())
	addDrill(cmd)
	return cmd
}

// oneFile is the argument of most of its commands.
func oneFile(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%s needs the name of one file", cmd.CommandPath())
	}
	return nil
}

// backupClient makes a client that shows the progress of an operation, "backup" or "restore", in bar.
func backupClient(c *client.Client, bar *progress.Bar, operation string) *backup.Client {
	v := backup.NewClient(c)
	v.Progress = bar.Show
	v.Repeating = func(cause error) { bar.Note("the " + operation + " begins again: " + cause.Error()) }
	return v
}

// readBackup calls read with the content of a file or of an object in S3, and shows the progress as step.
func readBackup(cmd *cobra.Command, store s3.Config, source, step string, read func(io.Reader) error) error {
	bar := progress.New(cmd.ErrOrStderr())
	defer bar.End()
	return backup.Fetch(cmd.Context(), store, source, bar.Show, func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return read(backup.Progress(bar.Show).File(step, f))
	})
}

func newSnapshotSave() *cobra.Command {
	var store s3.Config
	var kubeconfig, images string
	var plain, force bool
	cmd := &cobra.Command{
		Use:   "save FILE",
		Short: "Write the cluster's present state to a file, while the cluster goes on",
		Long: `Write the cluster's present state to a file, while the cluster goes on.

The file holds everything that was written before the command began, at one revision. It is sealed with the
cluster's key ring; keep the ring too (holt keys export), elsewhere, or the file is lost with the cluster.
With --plain it is not sealed: the file shows all Secrets.`,
		Args: oneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withClient(cmd.Context(), kubeconfig, func(_ context.Context, c *client.Client) error {
				bar := progress.New(cmd.ErrOrStderr())
				h, err := backupClient(c, bar, "backup").SaveTo(cmd.Context(), store, args[0], plain, force)
				bar.End()
				if err != nil {
					return fmt.Errorf("save the backup: %w", err)
				}
				if h.Key != "" {
					markSaved(cmd, c, h.Key)
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s holds %d objects at revision %d, %s\n", args[0], h.Objects, h.Revision, sealedBy(h))
				return errors.Join(err, saveImages(cmd, c, store, images))
			})
		},
	}
	kubeconfigFlag(cmd, &kubeconfig)
	cmd.Flags().StringVar(&images, "images", "", "`folder` or s3://BUCKET/FOLDER that gets the files of pushed images, unencrypted; backups can share it")
	cmd.Flags().BoolVar(&plain, "plain", false, "do not seal the file")
	cmd.Flags().BoolVar(&force, "force", false, "replace a file that is there")
	s3Flags(cmd, &store)
	return cmd
}

func sealedBy(h backup.Header) string {
	if h.Key == "" {
		return "not sealed"
	}
	return "sealed with key " + h.Key
}

func newSnapshotInspect() *cobra.Command {
	var store s3.Config
	var keyring, output string
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Check a snapshot and tell what it holds, without a cluster",
		Long: `Check a snapshot and tell what it holds, without a cluster.

The checksum is always checked. What is in a sealed snapshot is only told and checked with the key ring.`,
		Args: oneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("-o %q: it is json, or nothing", output)
			}
			ring, err := readRing(keyring)
			if err != nil {
				return err
			}
			var report backup.Report
			if err := readBackup(cmd, store, args[0], "checking", func(file io.Reader) (err error) {
				if report, err = backup.Inspect(file, ring); err != nil {
					return fmt.Errorf("%s: %w", args[0], err)
				}
				return nil
			}); err != nil {
				return err
			}
			if output == "json" {
				enc := json.NewEncoder(cmd.OutOrStdout())
				enc.SetIndent("", "  ")
				return enc.Encode(report)
			}
			return printReport(cmd.OutOrStdout(), report)
		},
	}
	cmd.Flags().StringVar(&keyring, "keyring", "", "file of the key ring, as holt keys export prints it")
	cmd.Flags().StringVarP(&output, "output", "o", "", "json")
	s3Flags(cmd, &store)
	return cmd
}

// readRing reads a key ring; the empty path is that of none.
func readRing(path string) (ring encryption.Ring, err error) {
	if path == "" {
		return ring, nil
	}
	data, err := os.ReadFile(path)
	if err == nil {
		data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	}
	if err == nil {
		err = json.Unmarshal(data, &ring)
	}
	if err != nil {
		return ring, fmt.Errorf("--keyring %s: %w; it takes the output of holt keys export", path, err)
	}
	return ring, nil
}

func printReport(w io.Writer, r backup.Report) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range [][2]string{
		{"created", r.Created.Format(time.RFC3339)}, {"server", r.Server}, {"cluster", r.Cluster},
		{"holt", r.Holt}, {"kubernetes", r.Kubernetes}, {"pods", r.ClusterCIDR}, {"services", r.ServiceCIDR},
		{"revision", fmt.Sprint(r.Revision)}, {"index", fmt.Sprint(r.Index)}, {"objects", fmt.Sprint(r.Objects)},
		{"digest", r.Digest}, {"seal", sealedBy(r.Header)}, {"checksum", "correct"},
	} {
		fmt.Fprintf(t, "%s\t%s\n", row[0], row[1])
	}
	if !r.Opened {
		fmt.Fprintln(t, "\nName the key ring with --keyring to see and check what is in it.")
		return t.Flush()
	}
	fmt.Fprintln(t, "\nRESOURCE\tOBJECTS\tBYTES")
	for _, resource := range slices.Sorted(maps.Keys(r.Usage)) {
		fmt.Fprintf(t, "%s\t%d\t%d\n", resource, r.Usage[resource].Objects, r.Usage[resource].Bytes)
	}
	return t.Flush()
}

func newSnapshotRestore() *cobra.Command {
	var store s3.Config
	var kubeconfig, keyring string
	var yes bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the cluster's state by a snapshot's, while the cluster runs",
		Long: `Replace the cluster's state by a snapshot's, while the cluster runs.

What was made since the snapshot is gone afterwards, and what was deleted is back; pods follow. Only what makes
the cluster this one stays: its CA, keys, tokens and servers. Revisions go up, never down, and clients
read everything anew. If the command fails, the state is the old one; if it says that the outcome is unknown,
it is the old one or the new one, on all servers alike.

A snapshot that another cluster has sealed needs that cluster's key ring: --keyring. It is opened here and sent
to the server over TLS; the ring itself is not sent. If all servers are gone, see holt server restore --help.`,
		Args: oneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !yes {
				return errors.New("everything in the cluster is replaced: say --yes if that is meant")
			}
			ring, err := readRing(keyring)
			if err != nil {
				return err
			}
			return withClient(cmd.Context(), kubeconfig, func(ctx context.Context, c *client.Client) error {
				if err := c.RequireLeader(ctx); err != nil {
					return err
				}
				var a snapshotapi.Answer
				bar := progress.New(cmd.ErrOrStderr())
				err := backup.Fetch(cmd.Context(), store, args[0], bar.Show, func(path string) (err error) {
					a, err = backupClient(c, bar, "restore").Restore(cmd.Context(), path, ring)
					return err
				})
				bar.End()
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "restored %d objects of revision %d, kept %d; the cluster's revision was %d and is %d\n",
					a.Objects, a.Snapshot, a.Kept, a.Before, a.After)
				return err
			})
		},
	}
	kubeconfigFlag(cmd, &kubeconfig)
	cmd.Flags().StringVar(&keyring, "keyring", "", "file of the key ring of the cluster that sealed the snapshot, if it was another one")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the state is to be replaced")
	s3Flags(cmd, &store)
	return cmd
}

func newSnapshotList() *cobra.Command {
	var store s3.Config
	var kubeconfig string
	cmd := &cobra.Command{
		Use:   "list [s3://BUCKET/FOLDER]",
		Short: "List the scheduled snapshots on the disk of the server that the kubeconfig names, or the files in an S3 store",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return printBucket(cmd, store, args[0])
			}
			return withClient(cmd.Context(), kubeconfig, func(_ context.Context, c *client.Client) error {
				return printEntries(cmd.Context(), cmd.OutOrStdout(), backup.NewClient(c))
			})
		},
	}
	kubeconfigFlag(cmd, &kubeconfig)
	s3Flags(cmd, &store)
	return cmd
}

func printEntries(ctx context.Context, w io.Writer, v *backup.Client) error {
	entries, err := v.List(ctx)
	if err != nil {
		return err
	}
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
