package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
)

func newKeysExport() *cobra.Command {
	return keysCommand(&cobra.Command{
		Use:   "export [FILE]",
		Short: "Save the key ring, including its secrets, so that you can restore backups later",
		Long: `Save the key ring, including its secrets, so that you can restore backups later.

FILE must not exist, because an earlier export may have keys that the cluster has dropped since. Without FILE,
the key ring is printed.`,
		Example: "  holt keys export keyring.json",
		Args:    arguments("[FILE]"),
	}, exportKeys)
}

// exportKeys writes the key ring, and then marks its keys as exported. The mark allows holt keys drop to remove a key that
// backups need, so it is only set once the output is complete.
func exportKeys(cmd *cobra.Command, c *client.Client, args []string) error {
	toFile := len(args) > 0 && args[0] != "-"
	if !toFile {
		if err := protectOutput(cmd); err != nil {
			return err
		}
	} else if _, err := os.Lstat(args[0]); err == nil {
		return fmt.Errorf("%s already exists, and may have keys that older backups need; choose another name", args[0])
	}
	var document json.RawMessage
	request := client.Request{Method: http.MethodGet, Path: holtapi.PathKeyRing, Query: holtapi.ParamComplete + "=true"}
	if err := c.Do(cmd.Context(), request, &document); err != nil {
		return err
	}
	var ring encryption.Ring
	if err := json.Unmarshal(document, &ring); err != nil {
		return fmt.Errorf("the server's response is not a key ring: %w", err)
	}
	// This is only advice, so a failed write to stderr does not stop the export.
	fmt.Fprintln(cmd.ErrOrStderr(), "This key ring decrypts the servers' disks and the backups that were encrypted with it.\n"+
		"Keep it for as long as you keep the backups, but store it somewhere else. "+
		"If a server has lost its key ring, start it with a copy of this file as its --keyring.")
	var discarded bool
	var err error
	if toFile {
		err = writeNewFile(args[0], func(file *os.File) error {
			_, err := writeExport(file, document)
			return err
		})
	} else {
		discarded, err = writeExport(rawOutput(cmd), document)
	}
	if err != nil {
		return fmt.Errorf("the keys were not exported: %w", err)
	}
	if discarded {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the output went to %s, so the keys do not count as exported.\n", os.DevNull)
		return nil
	}
	// markKeys only warns if it fails, because the key ring has already been printed.
	for _, key := range markKeys(cmd, c, holtapi.KeyMarks{Exported: ring.IDs()}) {
		if !ring.Has(key.ID) {
			fmt.Fprintf(cmd.ErrOrStderr(), "Warning: this export lacks key %s, because the server has not received that key yet. "+
				"Export the keys again: %s\n", key.ID, holtapi.KeyExportCommand(key.ID))
		}
	}
	return nil
}

// writeExport writes the key ring, and syncs it if out is a regular file. discarded is true if out is the null device.
func writeExport(out io.Writer, document []byte) (discarded bool, err error) {
	if _, err := fmt.Fprintf(out, "%s\n", bytes.TrimSpace(document)); err != nil {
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
