//go:build !linux

package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// adminKubeconfig is empty, because no server runs on this system.
const adminKubeconfig = ""

// newInstall returns the part of holt install that works without Linux.
func newInstall() *cobra.Command {
	var ssh sshInstallFlags
	var skipCheck bool
	cmd := &cobra.Command{
		Use:     "install",
		Short:   "Install Holt on Linux machines over SSH",
		Long:    "Install Holt on Linux machines over SSH.\n\n" + sshInstallHelp,
		Example: sshInstallExample,
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("ssh") {
				return usageError(cmd, "missing flag --ssh USER@HOST, because Holt can only be installed on Linux")
			}
			return ssh.run(cmd, skipCheck)
		},
	}
	cmd.Flags().BoolVar(&skipCheck, "skip-check", false, "install without running holt check")
	ssh.add(cmd, map[string]any{})
	return cmd
}

func newCheck() *cobra.Command  { return needsLinux("check", onMachine) }
func newReset() *cobra.Command  { return needsLinux("reset", onMachine) }
func newServer() *cobra.Command { return needsLinux("server", onMachine) }
func newAgent() *cobra.Command  { return needsLinux("agent", onMachine) }
func newDebug() *cobra.Command  { return needsLinux("debug", onMachine) }
func newImage() *cobra.Command  { return needsLinux("image", "run it on a node, or use holt push") }
func newUp() *cobra.Command     { return needsLinux("up", onAnyLinux) }
func newDown() *cobra.Command   { return needsLinux("down", onAnyLinux) }
func newHosts() *cobra.Command  { return needsLinux("hosts", onAnyLinux) }
func newHost() *cobra.Command   { return needsLinux("host", onAnyLinux) }

func addDrill(snapshot *cobra.Command) { snapshot.AddCommand(needsLinux("drill", onAnyLinux)) }

// addUpgradeSteps adds no command, because only servers and agents run these steps.
func addUpgradeSteps(*cobra.Command) {}

const (
	onMachine  = "run it on the server or node itself, such as over ssh"
	onAnyLinux = "run it on a Linux machine or VM"
)

// needsLinux returns a hidden command that fails with the advice, whatever its arguments are.
func needsLinux(name, advice string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              "This command needs Linux: " + advice,
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return fmt.Errorf("%s needs Linux: %s", cmd.CommandPath(), advice)
		},
	}
}
