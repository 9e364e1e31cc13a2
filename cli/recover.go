//go:build linux

package cli

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup/recovery"
)

func newServerRecover() *cobra.Command {
	var dataDir, keyring string
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from a permanent loss of quorum by turning a stopped server into a single-server cluster",
		Long: `Recover from a permanent loss of quorum by making a stopped server the cluster's only one.

Use this command when most servers have lost their disks. If those servers can be started again, start them
instead. Run it on the one server that you want to keep. That server keeps all its data, including the last
entries of its log, even though nobody can tell any more whether they were committed.

Writes that the lost majority had acknowledged but this server had not yet received are lost. So if several
servers are left, choose the one with the highest term, and among those the one with the highest entry. The
command prints both numbers before it asks for confirmation. As in holt server restore, pending deletions of
PersistentVolumeClaims are canceled, because a lost write may have rescued their data.

Afterwards the other servers are rejected, even with their old data, so move their data directories aside and
join them again. Do not start them before you have done that, because two of them could still form a majority
of the old cluster. Keep the old directories until you have checked the cluster, since they may contain writes
and backups that this server lacks.

Servers whose addresses have merely changed need no recovery. Start them with --join and one of the new
addresses.`,
		Example: `  sudo systemctl stop holt@server
  sudo holt server recover`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			stopped := recovery.StoppedServer{DataDir: dataDir, Keyring: keyring, Log: warningLogger(cmd)}
			confirm := func(s recovery.Survivor) error { return confirmRecovery(cmd, s, yes) }
			report := func(s recovery.Survivor) error { return printRecovered(cmd.OutOrStdout(), s, dataDir) }
			return recovery.Recover(cmd.Context(), stopped, confirm, report)
		},
	}
	f := cmd.Flags()
	f.StringVar(&dataDir, "data-dir", server.DefaultDataDir, "directory for all of the server's data")
	f.StringVar(&keyring, "keyring", "", "file with the keys that encrypt data-dir (default: keyring.json in data-dir)")
	yesFlag(cmd, &yes, "recover without asking for confirmation")
	return cmd
}

// warningLogger returns a logger that prints only warnings and errors.
func warningLogger(cmd *cobra.Command) *slog.Logger {
	return slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// confirmRecovery explains what the recovery will do and, unless yes is set, asks for confirmation.
func confirmRecovery(cmd *cobra.Command, s recovery.Survivor, yes bool) error {
	out := cmd.OutOrStdout()
	_, _ = fmt.Fprintf(out, "%s at %s has log entries up to index %d in term %d. Its cluster had these servers:\n",
		s.Name, s.Address, s.Index, s.Term)
	for _, m := range s.Members {
		_, _ = fmt.Fprintf(out, "  %s at %s\n", m.Name, m.Address)
	}
	_, _ = fmt.Fprintf(out, "%s will become the only server. Any writes that only the other servers have will be lost.\n", s.Name)
	if yes {
		return nil
	}
	return askYes(cmd, "Type yes to recover: ")
}

func printRecovered(out io.Writer, s recovery.Survivor, dataDir string) error {
	kubeconfig := shellword.Quote(dataDir + "/admin.kubeconfig")
	_, err := fmt.Fprintf(out, `%[1]s is now the only server in its cluster.

Next:
  start it as before: holt server --data-dir %[2]s ...
  once the nodes are Ready, check that each volume has its data: holt volume list --kubeconfig %[4]s
  holt token create --role server --kubeconfig %[4]s
  move the data directories of the other servers aside, and start each with --join https://%[3]s and that token
  keep those directories until you have checked the cluster, because they may contain writes and backups that %[1]s lacks
`, s.Name, shellword.Quote(dataDir), s.Address, kubeconfig)
	return err
}
