package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
)

const newRecoveryKeyCommand = "holt keys export FILE --new-recovery-key"

// exportFlags are the flags of holt keys export.
type exportFlags struct {
	newRecoveryKey bool
	keyring        string
}

func newKeysExport() *cobra.Command {
	var flags exportFlags
	cmd := keysCommand(&cobra.Command{
		Use:   "export [FILE]",
		Short: "Save the key ring, including its secrets, so that you can restore backups later",
		Long: `Save the key ring, including its secrets, so that you can restore backups later.

FILE must not exist, because an earlier export may have keys that the cluster has dropped since. Without FILE,
the key ring is printed.

If the cluster has no recovery key, the command creates one and adds it to FILE. That file then opens all later
backups too, even after a rotation. The servers keep only the recovery key's public half.

If that file was lost or stolen, pass --new-recovery-key. The old file still opens what it did, but no key that
is created from then on. To let the new file open the backups of dropped keys too, pass the old one as --keyring.`,
		Example: `  holt keys export keyring.json
  holt keys export keyring-2.json --new-recovery-key --keyring keyring.json`,
		Args: arguments("[FILE]"),
	}, flags.export)
	cmd.Flags().BoolVar(&flags.newRecoveryKey, "new-recovery-key", false, "replace the cluster's recovery key with a new one in FILE")
	cmd.Flags().StringVar(&flags.keyring, "keyring", "", "earlier export whose keys and recovery keys FILE should have too")
	return cmd
}

// export writes the key ring, and then marks its keys as exported. The mark allows holt keys drop to remove a key that
// backups need, so it is only set once the output is complete. For the same reason, the servers learn of a recovery key last.
func (f *exportFlags) export(cmd *cobra.Command, c *client.Client, args []string) error {
	toFile := len(args) > 0 && args[0] != "-"
	var err error
	switch {
	case toFile:
		err = checkNewExport(args[0])
	case f.newRecoveryKey || f.keyring != "":
		err = errors.New("a recovery key is only written to a file; pass the name of a new one")
	default:
		err = protectOutput(cmd)
	}
	if err != nil {
		return err
	}
	export, err := readExport("--keyring", f.keyring)
	if err != nil {
		return err
	}
	var ring encryption.Ring
	request := client.Request{Method: http.MethodGet, Path: holtapi.PathKeyRing, Query: holtapi.ParamComplete + "=true"}
	if err := c.Do(cmd.Context(), request, &ring); err != nil {
		return err
	}
	export.Ring, err = ring.With(export.Ring)
	if err != nil {
		return err
	}
	// This is only advice, so a failed write to stderr does not stop the export.
	cmd.PrintErrln("This key ring decrypts the servers' disks and the backups that were encrypted with it.\n" +
		"Keep it for as long as you keep the backups, but store it somewhere else. " +
		"If a server has lost its key ring, start it with a copy of this file as its --keyring.")
	if toFile {
		return f.exportToFile(cmd, c, args[0], export)
	}
	discarded, err := writeExport(rawOutput(cmd), export)
	if err != nil {
		return fmt.Errorf("the keys were not exported: %w", err)
	}
	if discarded {
		cmd.PrintErrf("Warning: the output went to %s, so the keys do not count as exported.\n", os.DevNull)
		return nil
	}
	markExported(cmd, c, ring)
	return nil
}

// exportToFile adds a new recovery key to the export if one is due.
func (f *exportFlags) exportToFile(cmd *cobra.Command, c *client.Client, path string, export recoverykey.Export) error {
	var status holtapi.RecoveryKeyStatus
	err := c.Do(cmd.Context(), client.Request{Method: http.MethodGet, Path: holtapi.PathRecoveryKey}, &status)
	isOldServer := apierrors.IsNotFound(err) || apierrors.IsMethodNotSupported(err)
	if err != nil && !isOldServer {
		return err
	}
	if f.newRecoveryKey && !status.Supported {
		return errors.New("the cluster cannot have a recovery key until all of its servers are upgraded")
	}
	createsKey := status.Supported && (status.Key.ID == "" || f.newRecoveryKey)
	if createsKey {
		key, err := recoverykey.New(time.Now())
		if err != nil {
			return err
		}
		export.RecoveryKeys = slices.Insert(export.RecoveryKeys, 0, key)
	}
	if err := writeExportFile(path, export); err != nil {
		return fmt.Errorf("the keys were not exported: %w", err)
	}
	markExported(cmd, c, export.Ring)
	if createsKey {
		return f.activateRecoveryKey(cmd, c, path, export, status.Key.ID)
	}
	if !status.Supported {
		cmd.PrintErrf("%s has no recovery key, because not all servers support that yet. Export the keys again after the upgrade.\n", path)
	}
	isCurrent := func(key recoverykey.Key) bool { return key.ID == status.Key.ID }
	if status.Key.ID != "" && !slices.ContainsFunc(export.RecoveryKeys, isCurrent) {
		cmd.PrintErrf("%s has only the present keys. After a rotation, you need the earlier export that has %s.\n"+
			"If you no longer have that file, run: %s\n", path, describeRecoveryKey(status.Key), newRecoveryKeyCommand)
	}
	return nil
}

// activateRecoveryKey gives the servers their half of the export's newest recovery key.
func (f *exportFlags) activateRecoveryKey(cmd *cobra.Command, c *client.Client, path string, export recoverykey.Export, replaces string) error {
	recipient, err := export.RecoveryKeys[0].Recipient()
	if err != nil {
		return err
	}
	change := holtapi.RecoveryKeyChange{Replaces: replaces, Exported: export.Ring.IDs()}
	change.Recipient, err = json.Marshal(recipient)
	if err != nil {
		return err
	}
	err = c.Do(cmd.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathRecoveryKey, Body: change, Idempotent: true}, nil)
	if err != nil {
		err = fmt.Errorf("%s has the present keys, but the cluster has not confirmed its recovery key: %w. Keep the file, and run: %s",
			path, err, newRecoveryKeyCommand)
		if f.newRecoveryKey {
			return err
		}
		cmd.PrintErrln("Warning:", err) // an export has to work without a quorum too
		return nil
	}
	cmd.PrintErrf("%s also has the new recovery key %s, so it opens all later backups, even after holt keys rotate.\n", path, recipient.ID)
	if replaces != "" && !slices.ContainsFunc(export.RecoveryKeys, func(key recoverykey.Key) bool { return key.ID == replaces }) {
		cmd.PrintErrf("Keep the file with recovery key %s for the backups whose keys you have dropped.\n", replaces)
	}
	if replaces != "" {
		cmd.PrintErrln("The old recovery key still opens the present keys. If it was stolen, run holt keys rotate, and then drop them.")
	}
	return nil
}

// markExported only warns if it fails, because the key ring has already been written.
func markExported(cmd *cobra.Command, c *client.Client, ring encryption.Ring) {
	for _, key := range markKeys(cmd, c, holtapi.KeyMarks{Exported: ring.IDs()}) {
		if !ring.Has(key.ID) {
			cmd.PrintErrf("Warning: this export lacks key %s, because the server has not received that key yet. "+
				"Export the keys again: %s\n", key.ID, holtapi.KeyExportCommand(key.ID))
		}
	}
}

func checkNewExport(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s already exists, and may have keys that older backups need; choose another name", path)
	}
	return nil
}

func writeExportFile(path string, export recoverykey.Export) error {
	return writeNewFile(path, func(file *os.File) error {
		_, err := writeExport(file, export)
		return err
	})
}

// writeExport writes the key ring, and syncs it if out is a regular file. discarded is true if out is the null device.
func writeExport(out io.Writer, export recoverykey.Export) (discarded bool, err error) {
	if err := json.NewEncoder(out).Encode(export); err != nil {
		return false, err
	}
	file, isFile := out.(*os.File)
	if !isFile {
		return false, nil
	}
	info, err := file.Stat()
	if err != nil {
		return false, err
	}
	if info.Mode().IsRegular() {
		return false, file.Sync()
	}
	// On Windows, SameFile cannot tell devices and pipes apart.
	null, err := os.Stat(os.DevNull)
	return err == nil && runtime.GOOS != "windows" && os.SameFile(info, null), nil
}
