//go:build linux

package cli

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/server"
)

func newServerRecover() *cobra.Command {
	var dataDir, keyring string
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from a lasting loss of quorum: make a stopped server the only one",
		Long: `Recover from a lasting loss of quorum: make a stopped server the only one.

Use it when the disks of most servers are lost; if they can be started again, start them instead. Run it on
the one server that goes on. It keeps everything that this server has, also the last entries of its log, of
which nobody can say any more whether they were committed. What the lost majority had acknowledged and this
server had not received yet is lost: if several servers are left, take the one with the highest term, and of
these the one with the highest entry; the command prints both before it asks.

The other servers are refused afterwards, also with their old data: move their data folders aside, and let
them join anew. Do not start them before: two of them could still be a majority of the old cluster. Keep those
folders until you have checked the cluster: they may have writes and backups that this server lacks.

Servers that only have new addresses need no recovery: start them with --join and one of the new addresses.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c := server.Config{DataDir: dataDir, Keyring: keyring, Log: slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))}
			return server.Recover(cmd.Context(), c, func(s server.Survivor) error { return confirmRecovery(cmd, s, yes) },
				func(s server.Survivor) error { return printRecovered(cmd.OutOrStdout(), s, dataDir) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&dataDir, "data-dir", server.DefaultDataDir, "folder of everything that the server keeps")
	f.StringVar(&keyring, "keyring", "", "file of the keys with which data-dir is encrypted (default: keyring.json in data-dir)")
	f.BoolVar(&yes, "yes", false, "do it without asking")
	return cmd
}

// confirmRecovery tells what will be done, and asks whether it shall be unless that was said already.
func confirmRecovery(cmd *cobra.Command, s server.Survivor, yes bool) error {
	out := cmd.OutOrStdout()
	_, _ = fmt.Fprintf(out, "%s at %s has entries up to %d of term %d. Its cluster had these servers:\n", s.Name, s.Address, s.Index, s.Term)
	for _, m := range s.Members {
		_, _ = fmt.Fprintf(out, "  %s at %s\n", m.Name, m.Address)
	}
	_, _ = fmt.Fprintf(out, "%s will be the only one. What the others have and it has not is lost.\n", s.Name)
	if yes {
		return nil
	}
	return askYes(cmd, "Type yes to do it: ")
}

func printRecovered(out io.Writer, s server.Survivor, dataDir string) error {
	_, err := fmt.Fprintf(out, `%[1]s is the only server of its cluster now.

Next:
  start it as before: holt server --data-dir %[2]s ...
  holt token create --role server --kubeconfig %[2]s/admin.kubeconfig
  move the data folders of the other servers aside, and start each with --join https://%[3]s and that token
  keep those folders until you have checked the cluster: they may have writes and backups that %[1]s lacks
`, s.Name, dataDir, s.Address)
	return err
}
