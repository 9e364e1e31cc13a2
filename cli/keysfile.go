package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
)

// readExport reads the file from holt keys export that a flag names. For the empty path it returns no keys.
func readExport(flag, path string) (recoverykey.Export, error) {
	var export recoverykey.Export
	if path == "" {
		return export, nil
	}
	if err := readJSONFile(path, &export); err != nil {
		return export, fmt.Errorf("%s %s: %w; the file must contain the output of holt keys export", flag, path, err)
	}
	return export, nil
}

// readRing returns the keys that the file of a --keyring flag has or unseals for the backups at address.
func readRing(ctx context.Context, path string, store s3.Config, address string) (encryption.Ring, error) {
	export, err := readExport("--keyring", path)
	if err != nil {
		return encryption.Ring{}, err
	}
	return backup.OpenKeys(ctx, store, address, export)
}

// readJSONFile also accepts UTF-16 with a byte order mark, which is what a redirection in Windows PowerShell writes.
func readJSONFile(path string, value any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, value)
}

func newKeysUnseal() *cobra.Command {
	var store s3.Config
	var keyring string
	cmd := &cobra.Command{
		Use:   "unseal BACKUP FILE",
		Short: "Turn a recovery key into an ordinary export of the key ring, without a cluster",
		Long: `Turn a recovery key into an ordinary export of the key ring, without a cluster.

BACKUP is the location of --backup-to, or a snapshot. FILE gets the keys of --keyring and all keys that its
recovery key opens there, the newest first, but not the recovery key itself. You need such a file for restic,
for a server that has lost its key ring, and for Holt v0.4.0. All other commands take the recovery key directly.`,
		Example: "  holt keys unseal s3://backups/holt current.json --keyring keyring.json",
		Args:    arguments("BACKUP", "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			export, err := readExport("--keyring", keyring)
			if err != nil {
				return err
			}
			if len(export.RecoveryKeys) == 0 {
				return errors.New("pass --keyring with the file from holt keys export that has the recovery key")
			}
			if _, err := os.Stat(args[0]); err != nil && !strings.HasPrefix(args[0], s3.Scheme) {
				return err
			}
			if err := checkNewExport(args[1]); err != nil {
				return err
			}
			ring, err := backup.OpenKeys(cmd.Context(), store, args[0], export)
			if err != nil {
				return err
			}
			if err := writeExportFile(args[1], recoverykey.Export{Ring: ring}); err != nil {
				return err
			}
			unsealed := slices.DeleteFunc(ring.IDs(), export.Ring.Has)
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s has the keys of %s, and these later ones: %s\n", args[1], keyring, listOrNone(unsealed))
			return err
		},
	}
	cmd.Flags().StringVar(&keyring, "keyring", "", "`file` from holt keys export that has the recovery key")
	s3Flags(cmd, &store)
	return cmd
}
