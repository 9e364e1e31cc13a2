package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/registry/imagebackup"
)

// restoredImages is the JSON of holt snapshot restore-images.
type restoredImages struct {
	Images      int   `json:"images"`
	CopiedFiles int   `json:"copiedFiles"`
	CopiedBytes int64 `json:"copiedBytes"`
}

func newSnapshotRestoreImages() *cobra.Command {
	var output outputFlag
	var store s3.Config
	var cluster clusterFlags
	var keyring string
	cmd := &cobra.Command{
		Use:   "restore-images DIRECTORY",
		Short: "Upload the pushed images that the cluster is missing after a restore",
		Long: `Upload the pushed images that the cluster is missing after a restore.

DIRECTORY is where holt snapshot save --images copied the images to, or CLUSTER/_images in a backup location.
It can also be the directory images in the data directory of a damaged or removed server. The command changes
no objects, so it is safe to run again. A cluster with --backup-to restores its own images by itself.

Encrypted images are decrypted on this machine, with the cluster's key ring. If they come from another cluster,
or their keys were dropped, pass --keyring with a file from holt keys export.`,
		Example: "  holt snapshot restore-images s3://backups/images\n  holt snapshot restore-images /mnt/old-disk/server/images",
		Args:    arguments("DIRECTORY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ring, err := readRing(cmd.Context(), keyring, store, args[0])
			if err != nil {
				return err
			}
			return cluster.withClient(cmd.Context(), func(_ context.Context, c *client.Client) error {
				result, err := copyImages(cmd, c, store, args[0], func(copier *imagebackup.Client) (imagebackup.Result, error) {
					copier.Ring = ring
					return copier.Restore(cmd.Context())
				})
				if err != nil {
					return err
				}
				if output.isJSON() {
					return printJSON(cmd, restoredImages{Images: result.Manifests, CopiedFiles: result.Blobs, CopiedBytes: result.Bytes})
				}
				return printCopiedImages(cmd.OutOrStdout(), "the cluster", result)
			})
		},
	}
	cluster.add(cmd)
	cmd.Flags().StringVar(&keyring, "keyring", "", "key ring file, as printed by holt keys export (default: the cluster's key ring)")
	s3Flags(cmd, &store)
	output.add(cmd)
	return cmd
}

// saveImages copies the pushed images to dir. If dir is empty, it only warns that the backup does not include them.
func saveImages(cmd *cobra.Command, out io.Writer, c *client.Client, store s3.Config, dir string, header backup.Header) error {
	if dir == "" {
		manifests, _ := imagebackup.Manifests(cmd.Context(), c) // a failed hint must not fail a backup
		if len(manifests) > 0 {
			cmd.PrintErrln("The backup does not include the pushed images. To save them too, pass --images DIRECTORY.")
		}
		return nil
	}
	result, err := copyImages(cmd, c, store, dir, func(copier *imagebackup.Client) (imagebackup.Result, error) {
		copier.Plain = header.Key == ""
		result, err := copier.Save(cmd.Context())
		if result.Manifests == 0 || header.RecoveryKey == "" {
			return result, err
		}
		return result, errors.Join(err, copier.StoreSealedKeys(cmd.Context(), header))
	})
	if err != nil {
		return fmt.Errorf("%w\nThe backup was saved, but some of its images were not. "+
			"Run the command again with --force, which copies only the missing files", err)
	}
	return printCopiedImages(out, dir, result)
}

// copyImages runs transfer between the cluster and dir, in either direction.
func copyImages(cmd *cobra.Command, c *client.Client, store s3.Config, dir string,
	transfer func(*imagebackup.Client) (imagebackup.Result, error)) (imagebackup.Result, error) {
	bar := progress.New(cmd.ErrOrStderr())
	copier, err := imagebackup.NewClient(cmd.Context(), c, store, dir, bar.Show)
	if err != nil {
		return imagebackup.Result{}, err
	}
	defer bar.End()
	return transfer(copier)
}

func printCopiedImages(out io.Writer, destination string, result imagebackup.Result) error {
	_, err := fmt.Fprintf(out, "%s holds all %d pushed images; copied %d files (%s)\n",
		destination, result.Manifests, result.Blobs, megabytes(result.Bytes))
	return err
}

func megabytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }
