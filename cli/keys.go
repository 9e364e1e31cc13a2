package cli

import (
	"cmp"
	"context"
	"encoding/json"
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
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi/keysapi"
)

func newKeys() *cobra.Command {
	cmd := &cobra.Command{
		Use: "keys", Short: "Manage the keys with which the servers encrypt what they keep",
		Long: `Manage the keys with which the servers encrypt what they keep.

Every server seals its log and its snapshots, and with them every Secret, with the first key of the cluster's ring.
To change it: rotate, wait until list shows that no server needs the old key any more, then drop the old one.
Backups that were sealed with a key, and copies of disks, need it for ever: export the ring and keep it with them.`,
		// With both of these cobra refuses an unknown verb; it would print the help and succeed.
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		keysCommand("list", "Show the keys, their age, and which server uses which", listKeys),
		keysCommand("rotate", "Make a new key that seals from now on; the servers seal anew what they have", rotateKeys),
		keysCommand("drop ID", "Take an old key out of the ring, once no server needs it", dropKey),
		keysCommand("export", "Print the ring with its secrets, to be kept with the backups", exportKeys),
	)
	return cmd
}

// keysCommand makes a command with an administrator's client. It takes an argument if use names one.
func keysCommand(use, short string, run func(*cobra.Command, *client.Client, []string) error) *cobra.Command {
	var kubeconfig string
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.ExactArgs(strings.Count(use, " ")),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withClient(cmd.Context(), kubeconfig, func(_ context.Context, c *client.Client) error { return run(cmd, c, args) })
		},
	}
	cmd.Flags().StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	return cmd
}

func listKeys(cmd *cobra.Command, c *client.Client, _ []string) error {
	var r keysapi.Report
	if err := c.Do(cmd.Context(), client.Request{Method: http.MethodGet, Path: keysapi.PathKeys}, &r); err != nil {
		return err
	}
	return printKeys(cmd.OutOrStdout(), r, time.Now())
}

func printKeys(to io.Writer, r keysapi.Report, now time.Time) error {
	w := tabwriter.NewWriter(to, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "KEY\tAGE\tSEALS\tNEEDED BY")
	for i, key := range r.Keys {
		var seals, needs []string
		for _, s := range r.Servers {
			if s.Primary == key.ID {
				seals = append(seals, s.Name)
			}
			if slices.Contains(s.Needed, key.ID) {
				needs = append(needs, s.Name)
			}
		}
		age := duration.HumanDuration(now.Sub(key.Created))
		if i == 0 {
			age += " (primary)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", key.ID, age, names(seals), names(needs))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, s := range r.Servers {
		if s.Error != "" {
			fmt.Fprintf(to, "server %s does not answer: %s\n", s.Name, s.Error)
		}
	}
	return nil
}

func names(list []string) string { return cmp.Or(strings.Join(list, ","), "<none>") }

func rotateKeys(cmd *cobra.Command, c *client.Client, _ []string) error {
	var r keysapi.Rotation
	if err := c.Do(cmd.Context(), client.Request{Method: http.MethodPost, Path: keysapi.PathKeys}, &r); err != nil {
		return err
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "key %s is the primary one now; the servers take it over (holt keys list)\n", r.Primary)
	return err
}

func dropKey(cmd *cobra.Command, c *client.Client, args []string) error {
	if args[0] == "" || strings.ContainsAny(args[0], "/?#%") {
		return fmt.Errorf("%q is not the ID of a key: see holt keys list", args[0])
	}
	err := c.Do(cmd.Context(), client.Request{Method: http.MethodDelete, Path: keysapi.PathKeys + "/" + args[0]}, nil)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "key %s is dropped\n", args[0])
	return err
}

func exportKeys(cmd *cobra.Command, c *client.Client, _ []string) error {
	ring, err := c.Fetch(cmd.Context(), keysapi.PathRing)
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "This key ring opens the servers' disks, and the backups that are sealed with it.\n"+
		"Keep it with the backups, but not beside them; a server that has lost its ring starts with this as its --keyring file.")
	if _, err = fmt.Fprintf(cmd.OutOrStdout(), "%s\n", strings.TrimSpace(string(ring))); err != nil {
		return err
	}
	var printed encryption.Ring
	if err := json.Unmarshal(ring, &printed); err != nil {
		return fmt.Errorf("the server's answer is not a key ring: %w", err)
	}
	markKeys(cmd, c, keysapi.Marks{Exported: printed.IDs()})
	return nil
}

// markSaved records that a backup has left the servers, and warns if its key has not.
func markSaved(cmd *cobra.Command, c *client.Client, id string) {
	keys := markKeys(cmd, c, keysapi.Marks{Saved: []string{id}})
	if slices.ContainsFunc(keys, func(key keysapi.Entry) bool { return key.ID == id && !key.Exported }) {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: key %s has never been exported, and the backup needs it. Run: %s\n", id, keysapi.ExportCommand(id))
	}
}

// markKeys records the marks for holt status, and returns the keys. A failure does not fail the command, whose work is done.
func markKeys(cmd *cobra.Command, c *client.Client, marks keysapi.Marks) (keys keysapi.Listing) {
	request := client.Request{Method: http.MethodPost, Path: keysapi.PathMarks, Query: marks.Query(), Idempotent: true}
	err := c.Do(cmd.Context(), request, &keys)
	if apierrors.IsTimeout(err) { // the leader failed during the request, and the next one can take it
		err = c.Do(cmd.Context(), request, &keys)
	}
	if err != nil && !apierrors.IsMethodNotSupported(err) { // older servers keep no marks
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the command has worked, but holt status may not know of it: %v\n", err)
	}
	return keys
}
