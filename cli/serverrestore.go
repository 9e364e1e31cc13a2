//go:build linux

package cli

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3"
)

func newServerRestore() *cobra.Command {
	var c server.Config
	var n nodeFlags
	var store s3.Config
	var keyringFile string
	var ignoredListeners []string
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup into an empty data directory, after all of a cluster's servers are lost",
		Long: `Restore a backup into an empty data directory, after all of a cluster's servers are lost.

The cluster comes back with its original CA, tokens and address ranges, so existing agents and kubeconfigs
keep working. Afterwards, start holt server with the same --name, --bind, --port and --data-dir, and without
--join. FILE can also be s3://BUCKET/NAME.

The command fails if the directory already has data, or if anything is listening at the address of one of the
old servers. If it is interrupted, you can run it again. If a server's disk has survived, use holt server
recover instead, because it loses less data.`,
		Example: "  sudo holt server restore state.holt --keyring keyring.json",
		Args:    arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			export, err := readExport("--keyring", keyringFile)
			if err != nil {
				return err
			}
			keys, err := backup.OpenKeys(cmd.Context(), store, args[0], export)
			if err != nil {
				return err
			}
			if c.Name, _, err = n.resolve(c.DataDir); err != nil {
				return err
			}
			if c.Bind, _, err = n.addresses("--bind", c.DataDir, netip.Addr{}); err != nil {
				return err
			}
			c.ClusterRecord = clusterRecordPath("", c.DataDir)
			c.Log = warningLogger(cmd)
			target := c.RestoreTarget()
			target.IgnoredListeners = ignoredListeners
			target.Export = export
			if err := checkKeepsRecoveryKey(target, keyringFile); err != nil {
				return err
			}
			var restored recovery.Restored
			err = readBackup(cmd, store, args[0], "restoring", func(file io.Reader) (err error) {
				restored, err = recovery.Restore(cmd.Context(), target, file, keys)
				return err
			})
			if err != nil {
				return err
			}
			return printRestored(cmd.OutOrStdout(), c, restored)
		},
	}
	f := cmd.Flags()
	f.StringVar(&keyringFile, "keyring", "", "key ring file, as printed by holt keys export")
	f.StringVar(&c.Keyring, "keyring-to", "",
		"file to store the server's keys in; pass the same file to holt server --keyring (default: keyring.json in data-dir)")
	f.StringVar(&c.DataDir, "data-dir", server.DefaultDataDir, "directory for all of the server's data")
	f.StringVar(&n.name, "name", "", "name of the server (default: the machine's hostname)")
	f.StringVar(&n.address, "bind", "",
		"address at which clients and other nodes reach the server (default: the address of the default route)")
	f.Uint16Var(&c.Port, "port", server.DefaultPort, "port for the API and for traffic between servers")
	f.StringSliceVar(&ignoredListeners, "ignore-listener", nil,
		"`IP:PORT` of an old server at which a program that is not one of the cluster's servers is listening")
	s3Flags(cmd, &store)
	return cmd
}

// checkKeepsRecoveryKey fails if the server's key ring is the export at path itself. The server would remove the recovery key
// from that file, which may be the only copy.
func checkKeepsRecoveryKey(target recovery.Target, path string) error {
	export, exportErr := os.Stat(path)
	ring, ringErr := os.Stat(target.Keyring)
	if len(target.Export.RecoveryKeys) == 0 || exportErr != nil || ringErr != nil || !os.SameFile(export, ring) {
		return nil
	}
	return fmt.Errorf("%s has the recovery key, so it cannot also be the server's key ring; keep the server's keys in another file", path)
}

func printRestored(out io.Writer, c server.Config, restored recovery.Restored) error {
	start := fmt.Sprintf("holt server --name %s --bind %s --port %d --data-dir %s", c.Name, c.Bind, c.Port, shellword.Quote(c.DataDir))
	if c.Keyring != "" {
		start += " --keyring " + shellword.Quote(c.Keyring)
	}

	var text strings.Builder
	fmt.Fprintf(&text, "Restored %d objects into %s, from the backup taken at %s. The revision moved from %d to %d.\n",
		restored.Backup.Objects, c.DataDir, restored.Backup.Created.Format(time.RFC3339), restored.Backup.Revision, restored.Revision)
	fmt.Fprintf(&text, "\nNext:\n  start the server, with your other flags: %s\n", start)
	address := netip.AddrPortFrom(c.Bind, c.Port).String()
	if !slices.Contains(restored.OldServers, address) {
		fmt.Fprintf(&text, "  restart the agents with --join https://%s, because they still expect the servers at %s\n",
			address, strings.Join(restored.OldServers, ", "))
	}
	kubeconfig := shellword.Quote(c.DataDir + "/admin.kubeconfig")
	fmt.Fprintf(&text, "  once the nodes are Ready, check that each PVC has its latest data: holt volume list --kubeconfig %s\n", kubeconfig)
	fmt.Fprintf(&text, "  add servers with empty data directories: holt token create --role server --kubeconfig %s\n", kubeconfig)
	text.WriteString("Do not start the old servers with their old data, because a majority of them would form a second cluster.\n")
	_, err := io.WriteString(out, text.String())
	return err
}
