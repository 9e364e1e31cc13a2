//go:build linux

package cli

import (
	"encoding/json"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server"
)

// addUpgradeSteps adds the hidden commands that a server or an agent runs during its upgrade.
func addUpgradeSteps(cmd *cobra.Command) {
	cmd.AddCommand(&cobra.Command{
		Use:    "describe -- COMMAND...",
		Short:  "Check a node's command line, and print this binary's formats and kinds",
		Hidden: true,
		Args:   arguments("COMMAND..."),
		RunE:   describeBinary,
	}, &cobra.Command{
		Use:    "watchdog DIRECTORY",
		Short:  "Watch the parent process's upgrade, and roll back to this binary if the upgrade fails",
		Hidden: true,
		Args:   arguments("DIRECTORY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return upgrade.Watchdog(cmd.Context(), args[0], slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
		},
	})
}

func describeBinary(cmd *cobra.Command, args []string) error {
	if err := upgrade.CheckPredecessor(cmd.Context()); err != nil {
		return err
	}
	node, flags, err := cmd.Root().Find(args)
	if err != nil {
		return err
	}
	if !node.HasParent() {
		return unknownCommand(node, args[0])
	}
	if err := checkSettings(node, flags); err != nil {
		return err
	}
	capabilities, err := json.Marshal(server.Capabilities())
	if err != nil {
		return err
	}
	return printJSONLine(cmd, upgrade.Description{Version: version, Capabilities: capabilities})
}

// checkSettings checks that this binary accepts a node's flags, and can read the files that they refer to. A file that has
// become invalid since the node started would also keep the old binary from starting after a rollback.
func checkSettings(node *cobra.Command, flags []string) error {
	if err := node.ParseFlags(flags); err != nil {
		return err
	}
	if file := flagValue(node, "config"); file != "" {
		if err := fromFile(node, file); err != nil {
			return err
		}
	}
	if file := flagValue(node, "agent-config"); file != "" {
		if err := fromFile(newAgent(), file); err != nil {
			return err
		}
	}
	// This binary starts without the token file, but v0.4.0 would not after a rollback.
	n := nodeFlags{tokenFile: flagValue(node, "token-file")}
	_, err := n.readToken()
	return err
}

// upgrades makes the process of a server or an agent upgradable.
func (n *nodeFlags) upgrades(dataDir string, ready func() bool) (*upgrade.Process, error) {
	return upgrade.New(upgrade.Config{
		Version: version,
		DataDir: dataDir,
		OptOut:  !n.remoteUpgrade,
		Ready:   ready,
		Log:     slog.Default(),
	})
}

func (n *nodeFlags) markReady() {
	n.ready.Store(true)
	notifyReady()
}
