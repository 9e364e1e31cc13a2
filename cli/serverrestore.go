//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
)

func newServerRestore() *cobra.Command {
	var c server.Config
	var n nodeFlags
	var store s3.Config
	var exported string
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup into an empty data directory, after all of a cluster's servers are lost",
		Long: `Restore a backup into an empty data directory, after all of a cluster's servers are lost.

The cluster comes back with its original CA, tokens and address ranges, so existing agents and kubeconfigs
keep working. Afterwards, start holt server with the same --name, --bind, --port and --data-dir, and without
--join. FILE can also be s3://BUCKET/NAME.

The command fails if the directory already has data, or if one of the old servers still responds. If it is
interrupted, you can run it again. If a server's disk has survived, use holt server recover instead, because
it loses less data.`,
		Example: "  sudo holt server restore state.holt --keyring keyring.json",
		Args:    arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := readRing(exported)
			if err != nil {
				return err
			}
			if c.Name, _, err = n.resolve(); err != nil {
				return err
			}
			if c.Bind, _, err = n.addresses("--bind", c.DataDir, netip.Addr{}); err != nil {
				return err
			}
			c.Log = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
			var done server.Restored
			err = readBackup(cmd, store, args[0], "restoring", func(file io.Reader) (err error) {
				done, err = server.Restore(cmd.Context(), c, file, keys)
				return err
			})
			if errors.Is(err, backup.ErrSealed) {
				return fmt.Errorf("%w: name an output of holt keys export that has it with --keyring", err)
			}
			if err != nil {
				return err
			}
			return printRestored(cmd.OutOrStdout(), c, done)
		},
	}
	f := cmd.Flags()
	f.StringVar(&exported, "keyring", "", "key ring file, as printed by holt keys export")
	f.StringVar(&c.Keyring, "keyring-to", "",
		"file in which the server will keep its keys, which you then pass as its --keyring (default: keyring.json in data-dir)")
	f.StringVar(&c.DataDir, "data-dir", server.DefaultDataDir, "directory for all of the server's data")
	f.StringVar(&n.name, "name", "", "name of the server (default: the machine's hostname)")
	f.StringVar(&n.address, "bind", "",
		"address at which clients and other nodes reach the server (default: the address of the default route)")
	f.Uint16Var(&c.Port, "port", server.DefaultPort, "port for the API and for traffic between servers")
	s3Flags(cmd, &store)
	return cmd
}

func printRestored(out io.Writer, c server.Config, done server.Restored) error {
	address := netip.AddrPortFrom(c.Bind, c.Port).String()
	flags := ""
	agents := ""
	if c.Keyring != "" {
		flags = " --keyring " + c.Keyring
	}
	if !slices.Contains(done.OldServers, address) {
		agents = fmt.Sprintf("  restart the agents with --join https://%s, because they look for servers at %s\n", address, strings.Join(done.OldServers, ", "))
	}
	_, err := fmt.Fprintf(out, `%[1]s has the state of %[2]s: %[3]d objects. Its revision was %[4]d and is %[5]d.

Next:
  start the server, with your other flags: holt server --name %[6]s --bind %[7]s --port %[8]d --data-dir %[1]s%[9]s
%[10]s  add servers with empty data folders: holt token create --role server --kubeconfig %[1]s/admin.kubeconfig
Do not start old servers with their old data: a majority of them would be a second cluster.
`, c.DataDir, done.Backup.Created.Format(time.RFC3339), done.Backup.Objects, done.Backup.Revision, done.Revision, c.Name, c.Bind, c.Port, flags, agents)
	return err
}
