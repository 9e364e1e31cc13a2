package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/rollout"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server"
)

func newUpgrade() *cobra.Command {
	var o rollout.Options
	var kubeconfig string
	var files []string
	cmd := &cobra.Command{
		Use:   "upgrade --to FILE",
		Short: "Upgrade or roll back all servers and nodes to another holt binary",
		Long: `Upgrade or roll back all servers and nodes to another holt binary.

Every machine gets and checks the binary first. Then the followers restart in turn, then the leader, then the nodes.
Containers keep running. A machine that does not come up rolls back to its old binary by itself, and the upgrade
stops. Run the command again to resume.

If a server has public keys of minisign in /etc/holt/upgrade.pub, the binary needs its signature in FILE.minisig.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case len(files) == 0:
				return errors.New("name the new holt binary with --to FILE")
			case o.Parallel < 1:
				return errors.New("--parallel must be at least 1")
			case o.Timeout < upgrade.MinTimeout || o.Timeout > upgrade.MaxTimeout:
				return fmt.Errorf("--timeout must be between %s and %s", upgrade.MinTimeout, upgrade.MaxTimeout)
			}
			if o.Binaries, err = rollout.ReadBinaries(files); err != nil {
				return err
			}
			c, _, err := connectAll(cmd.Context(), kubeconfig)
			if err != nil {
				return err
			}
			defer c.Close()
			return rollout.Run(cmd.Context(), c, o, cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	f.StringArrayVar(&files, "to", nil, "`file` of the new binary; once for each architecture")
	f.IntVar(&o.Parallel, "parallel", 1, "how many nodes restart at once; servers always restart in turn")
	f.DurationVar(&o.Timeout, "timeout", time.Minute, "time for the new binary to become ready, after which its machine rolls back")
	f.StringSliceVar(&o.SkipNodes, "skip-node", nil, "nodes to leave out")
	f.BoolVar(&o.DryRun, "dry-run", false, "send and check the binary, and restart nothing")
	cmd.AddCommand(&cobra.Command{
		Use: "describe -- COMMAND...", Short: "Check a node's command line, and print this binary's formats and kinds",
		Hidden: true, Args: cobra.MinimumNArgs(1), RunE: describeBinary,
	}, &cobra.Command{
		Use: "watchdog FOLDER", Short: "Take the parent process back to this binary if its upgrade fails",
		Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return upgrade.Watchdog(cmd.Context(), args[0], slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
		},
	})
	return cmd
}

func describeBinary(cmd *cobra.Command, args []string) error {
	node, flags, err := cmd.Root().Find(args)
	if err == nil {
		err = checkSettings(node, flags)
	}
	if err != nil {
		return err
	}
	capabilities, err := json.Marshal(server.Capabilities())
	if err != nil {
		return err
	}
	return json.NewEncoder(cmd.OutOrStdout()).Encode(upgrade.Description{Version: version, Capabilities: capabilities})
}

// checkSettings reads the flags and files of a node. A file that has become invalid would also stop the old binary's return.
func checkSettings(node *cobra.Command, flags []string) error {
	value := func(name string) string {
		v, _ := node.Flags().GetString(name) // a missing flag is empty
		return v
	}
	err := node.ParseFlags(flags)
	if err == nil && value("config") != "" {
		err = fromFile(node, value("config"))
	}
	if err == nil && value("agent-config") != "" {
		err = fromFile(newAgent(), value("agent-config"))
	}
	if err == nil {
		_, err = (&nodeFlags{tokenFile: value("token-file")}).readToken()
	}
	return err
}

// upgrades makes the process of a server or an agent upgradable.
func (n *nodeFlags) upgrades(dataDir string, ready func() bool) (*upgrade.Process, error) {
	return upgrade.New(upgrade.Config{Version: version, DataDir: dataDir, OptOut: !n.remoteUpgrade, Ready: ready, Log: slog.Default()})
}

func (n *nodeFlags) markReady() {
	n.ready.Store(true)
	notifyReady()
}
