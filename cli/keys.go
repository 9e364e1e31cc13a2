package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
)

func newKeys() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Manage the keys that encrypt the servers' data",
		Long: `Manage the keys that encrypt the servers' data.

Every server encrypts its log and its snapshots, which include all Secrets, with the first key in the
cluster's key ring. To replace that key, run rotate, wait until list shows that no server needs the
old key, and then drop the old key.

Backups and disk copies will always need the key that they were encrypted with, so export the key ring and
keep it for as long as you keep them. The first export to a file also has a recovery key, which opens all later
backups, so a rotation needs no new export.`,
		Example: `  holt keys rotate
  holt keys list
  holt keys export keyring.json`,
		Args: arguments(),
		RunE: showHelp,
	}
	cmd.AddCommand(newKeysList(), newKeysRotate(), newKeysDrop(), newKeysExport(), newKeysUnseal())
	return cmd
}

// keysCommand adds the cluster flags to cmd, and makes it call run with an administrator's client.
func keysCommand(cmd *cobra.Command, run func(*cobra.Command, *client.Client, []string) error) *cobra.Command {
	var cluster clusterFlags
	cluster.addForAdmin(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return cluster.withClient(cmd.Context(), func(_ context.Context, c *client.Client) error { return run(cmd, c, args) })
	}
	return cmd
}

func newKeysList() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the keys, their age, and the servers and backups that need them",
		Example: "  holt keys list",
		Args:    arguments(),
	}
	output.add(cmd)
	return keysCommand(cmd, func(cmd *cobra.Command, c *client.Client, _ []string) error {
		report, err := fetchKeys(cmd.Context(), c, holtapi.ParamBackups+"=true")
		if err != nil {
			return err
		}
		if output.isJSON() {
			return printJSON(cmd, report)
		}
		return printKeys(cmd.OutOrStdout(), report, time.Now())
	})
}

func fetchKeys(ctx context.Context, c *client.Client, query string) (holtapi.KeyReport, error) {
	var report holtapi.KeyReport
	err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathKeys, Query: query}, &report)
	return report, err
}

func printKeys(out io.Writer, r holtapi.KeyReport, now time.Time) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "KEY\tAGE\tPRIMARY ON\tNEEDED BY\tEXPORTED")
	stores := r.BackupStores()
	for i, key := range r.Keys {
		var primaryOn, neededBy []string
		for _, s := range r.Servers {
			if s.Primary == key.ID {
				primaryOn = append(primaryOn, s.Name)
			}
			if slices.Contains(s.Needed, key.ID) {
				neededBy = append(neededBy, s.Name)
			}
		}
		age := duration.HumanDuration(now.Sub(key.Created))
		if i == 0 {
			age += " (primary)"
		}
		neededBy = append(neededBy, backupsThatNeed(key, stores)...)
		exported := "no"
		if key.Exported {
			exported = "yes"
		} else if key.Sealed {
			exported = "sealed"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", key.ID, age, listOrNone(primaryOn), listOrNone(neededBy), exported)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if r.RecoveryKey.ID != "" {
		fmt.Fprintf(out, "%s opens the sealed keys and all new backups\n", describeRecoveryKey(r.RecoveryKey))
	}
	for _, s := range r.Servers {
		// Neither an unresponsive server nor a failure to print this line makes the command fail.
		if s.Error != "" {
			fmt.Fprintf(out, "server %s did not respond: %s\n", s.Name, s.Error)
		}
	}
	for _, store := range stores {
		if store.Error != "" {
			fmt.Fprintf(out, "the backups at %s cannot be checked: %s\n", store.Location, store.Error)
		}
	}
	return nil
}

// backupsThatNeed describes the backups that may be encrypted with the key, for the column NEEDED BY.
func backupsThatNeed(key holtapi.KeyEntry, stores []holtapi.BackupStore) (needs []string) {
	count := 0
	unchecked := false
	for _, store := range stores {
		count += store.Keys[key.ID]
		unchecked = unchecked || store.Error != ""
	}
	if count > 0 {
		needs = append(needs, fmt.Sprintf("backups(%d)", count))
	}
	if key.Saved {
		needs = append(needs, "backups(manual)")
	}
	if unchecked {
		needs = append(needs, "backups(unknown)")
	}
	return needs
}

func listOrNone(list []string) string { return cmp.Or(strings.Join(list, ","), "<none>") }

func newKeysRotate() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "rotate",
		Short:   "Create a new primary key, and have the servers encrypt their data with it",
		Example: "  holt keys rotate",
		Args:    arguments(),
	}
	output.add(cmd)
	return keysCommand(cmd, func(cmd *cobra.Command, c *client.Client, _ []string) error {
		var r holtapi.KeyRotation
		if err := c.Do(cmd.Context(), client.Request{Method: http.MethodPost, Path: holtapi.PathKeys}, &r); err != nil {
			return err
		}
		var err error
		if output.isJSON() {
			err = printJSON(cmd, r)
		} else {
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "key %s is now the primary key; run holt keys list to see the servers switch to it\n", r.Primary)
		}
		// The key is in use, so give the advice even if stdout has failed.
		cmd.PrintErrln(adviceAfterRotation(r))
		return err
	})
}

func adviceAfterRotation(r holtapi.KeyRotation) string {
	switch {
	case r.Sealed:
		return "You need no new export, because the file with " + describeRecoveryKey(r.RecoveryKey) + " opens the new backups too.\n" +
			"If that file was lost or stolen, run " + newRecoveryKeyCommand + ", and then rotate again."
	case r.RecoveryKey.ID != "":
		return "Warning: the key could not be stored in the backup location, so your recovery key does not cover it yet. " +
			"The leader keeps trying. To be safe at once, run: " + holtapi.KeyExportCommand(r.Primary)
	}
	return "New backups are encrypted with this key, and your earlier exports do not have it. Export the keys again: " + holtapi.KeyExportCommand(r.Primary)
}

func describeRecoveryKey(key holtapi.RecoveryKey) string {
	return fmt.Sprintf("recovery key %s from %s", key.ID, key.Created.Local().Format(time.DateOnly))
}

// droppedKey is the JSON of holt keys drop.
type droppedKey struct {
	ID string `json:"id"`
}

func newKeysDrop() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "drop ID",
		Short: "Remove an old key from the key ring once no server needs it",
		Long: `Remove an old key from the key ring once no server needs it.

A backup that was encrypted with the key can then be restored only with an older export of the key ring, or
with the recovery key of that time. The command therefore rejects a key that neither of them covers if a backup
may need it. That includes the backups on the servers' disks and in S3, and the files from holt snapshot save.
Run holt keys export first.

With --backup-to, the command also waits until the backups of all volumes open with a remaining key.`,
		Example:           "  # Use an ID that holt keys list shows.\n  holt keys drop 3f9a1c2e5b7d8064",
		Args:              arguments("ID"),
		ValidArgsFunction: completeArgument(fromCluster(keyIDs)),
	}
	output.add(cmd)
	return keysCommand(cmd, func(cmd *cobra.Command, c *client.Client, args []string) error {
		return dropKey(cmd, c, args[0], output)
	})
}

func keyIDs(ctx context.Context, c *client.Client, _ string) ([]string, error) {
	report, err := fetchKeys(ctx, c, "")
	return report.Keys.IDs(), err
}

func dropKey(cmd *cobra.Command, c *client.Client, id string, output outputFlag) error {
	if id == "" || strings.ContainsAny(id, "/?#%") {
		return fmt.Errorf("%q is not a valid key ID; see holt keys list", id)
	}
	err := dropWhenReleased(cmd, c, id)
	if err != nil {
		return err
	}
	if output.isJSON() {
		err = printJSON(cmd, droppedKey{ID: id})
	} else {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "key %s is dropped\n", id)
	}
	// The key is gone, so warn even if stdout has failed. A failed write to stderr is ignored.
	fmt.Fprintf(cmd.ErrOrStderr(), "Warning: a backup that was encrypted with key %s can be restored only with an older export "+
		"of the key ring, or with the recovery key of that time. Keep that file for as long as you keep such backups.\n", id)
	return err
}

// dropWhenReleased repeats the request while the leader is giving the backups of volumes another key.
func dropWhenReleased(cmd *cobra.Command, c *client.Client, id string) error {
	const retryDelay = 2 * time.Second
	for shown := ""; ; {
		err := c.Do(cmd.Context(), client.Request{Method: http.MethodDelete, Path: holtapi.PathKeys + "/" + id}, nil)
		status, ok := errors.AsType[*apierrors.StatusError](err)
		if !ok || status.ErrStatus.Code != holtapi.StatusDropPending {
			return err
		}
		if status.ErrStatus.Message != shown {
			shown = status.ErrStatus.Message
			cmd.PrintErrln("Waiting, because " + shown + ".")
		}
		if !sleep.For(cmd.Context(), retryDelay) {
			return err
		}
	}
}

// markSaved records that a backup encrypted with the key id was saved, and warns if that key has never been exported.
func markSaved(cmd *cobra.Command, c *client.Client, id string) {
	keys := markKeys(cmd, c, holtapi.KeyMarks{Saved: []string{id}})
	if slices.ContainsFunc(keys, func(key holtapi.KeyEntry) bool { return key.ID == id && !key.IsSafe() }) {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: key %s has never been exported, and you need it to restore the backup. Run: %s\n", id, holtapi.KeyExportCommand(id))
	}
}

// markKeys records the marks for holt status, and returns the keys. It only warns about an error, because the command
// has already done its work.
func markKeys(cmd *cobra.Command, c *client.Client, marks holtapi.KeyMarks) (keys holtapi.KeyListing) {
	request := client.Request{Method: http.MethodPost, Path: holtapi.PathKeyMarks, Query: marks.Query(), Idempotent: true}
	err := c.Do(cmd.Context(), request, &keys)
	if apierrors.IsTimeout(err) { // the leader failed during the request, and the next leader can handle it
		err = c.Do(cmd.Context(), request, &keys)
	}
	if err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the command succeeded, but it could not be recorded, so holt status may not show it: %v\n", err)
	}
	return keys
}
