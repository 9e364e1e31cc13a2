//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/agent/shim/binary"
	"github.com/holt-project/holt/cli/install"
	"github.com/holt-project/holt/cli/kubectl"
	"github.com/holt-project/holt/cli/sshinstall"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/server"
)

func newInstall() *cobra.Command {
	var tokenFile string
	var skipCheck bool
	var restore locationRestoreFlags
	var ssh sshInstallFlags
	i := install.Installer{Program: "/proc/self/exe", Settings: map[string]any{}, IsOwnToken: join.IsOwnToken}
	cmd := &cobra.Command{
		Use:   "install",
		Short: "Install Holt as a systemd service, on this machine or over SSH",
		Long: `Install or upgrade Holt on this machine as a systemd service.

Without --join, a new machine starts a cluster and also runs pods. With --join, the token decides whether the
machine becomes a server with an agent, or only an agent. If Holt is already installed, the machine keeps its
configuration and its containers.

The manifests that you pass with --apply are checked before the installation, and applied once when the server
is ready. That flag is not saved.

After the loss of every machine, --restore brings the cluster and its volumes back from --backup-to. That flag
is not saved either, and the command is safe to repeat.

You can also pass any other flag of holt server or holt agent. These flags are saved in /etc/holt, so use
absolute paths in them.

` + sshInstallHelp,
		Example: `  # Start a new cluster.
  sudo holt install

  # Join an existing cluster.
  sudo holt install --join https://10.0.0.10:6443 --token-file agent-token

  # Restore a cluster that has lost every machine.
  sudo holt install --backup-to /mnt/backups --restore keyring.json

` + sshInstallExample,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := checkSSHFlags(cmd); err != nil {
				return err
			}
			if cmd.Flags().Changed("ssh") {
				return ssh.run(cmd, skipCheck)
			}
			if cmd.Flags().Changed("apply-timeout") && (len(i.Apply) == 0 || i.ApplyTimeout < 0) {
				return errors.New("--apply-timeout needs --apply, and must be a duration such as 10m")
			}
			if err := restore.check(cmd); err != nil {
				return err
			}
			if os.Geteuid() != 0 {
				return errors.New("holt install needs root; run it with sudo")
			}
			if i.Token, err = installToken(tokenFile); err != nil {
				return err
			}

			_, lookupErr := exec.LookPath("kubectl")
			kubectlIsMissing := lookupErr != nil
			i.LinkKubectl = kubectlIsMissing && kubectl.Embedded()
			i.Out = cmd.OutOrStdout()
			i.Check = func(services []install.Service) error { return checkInstall(cmd, services, skipCheck) }
			if restore.keysFile != "" {
				i.Restore = func(s install.Service) error { return restoreForService(cmd, &restore, s) }
			}
			i.Command = func(ctx context.Context, name string, args ...string) ([]byte, error) {
				return exec.CommandContext(ctx, name, args...).CombinedOutput()
			}
			services, err := i.Run(cmd.Context())
			if err != nil {
				return err
			}

			next := "Try: holt get nodes\nFor a link to the console, run: sudo holt console --link"
			if services[0].Role == pki.RoleAgent {
				next = "On a server, try: holt get nodes\nFor a link to the console, run this on a server: sudo holt console --link"
			}
			_, err = fmt.Fprintf(i.Out, "Holt %s is running. %s\n", version, next)
			return err
		},
	}
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "file that contains the join token (default: $HOLT_TOKEN)")
	cmd.Flags().BoolVar(&skipCheck, "skip-check", false, "install without running holt check")
	cmd.Flags().StringArrayVar(&i.Apply, "apply", nil,
		"`directory` or file with manifests to apply once, on a server; can be repeated")
	durationFlag(cmd.Flags(), &i.ApplyTimeout, "apply-timeout", 5*time.Minute,
		"how long --apply waits for the CRDs and webhooks that the manifests depend on")
	cmd.Flags().Func("upgrade-key",
		"`file` with a minisign public key; if set, holt upgrade only accepts binaries signed with this key; can be repeated",
		func(file string) error {
			keys, err := upgrade.ReadKeys(file)
			if err != nil {
				return err
			}
			i.UpgradeKeys = append(i.UpgradeKeys, keys...)
			return nil
		})
	restore.add(cmd) // addSettings skips flags that exist, so these are not saved
	addSettings(cmd.Flags(), i.Settings)
	ssh.add(cmd, i.Settings)
	cmd.AddCommand(newInstallSession())
	return cmd
}

// newInstallSession returns the hidden command that holt install --ssh runs on each machine.
func newInstallSession() *cobra.Command {
	return &cobra.Command{
		Use:    "session",
		Short:  "Answer the requests of holt install --ssh on standard input",
		Hidden: true,
		Args:   arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			host := sshinstall.LocalHost(version, roleSettings, defaultAddress(netip.Addr{}))
			return sshinstall.Serve(cmd.Context(), host, cmd.InOrStdin(), rawOutput(cmd))
		},
	}
}

// restoreForService restores into the data directory of a server that is about to be installed. It runs in this process, so
// that its progress and errors appear on the terminal.
func restoreForService(cmd *cobra.Command, restore *locationRestoreFlags, s install.Service) error {
	serverCommand := newServerCommand(func(c server.Config) error {
		c.ClusterRecord = "" // the server writes it, after holt install has created and recorded /etc/holt
		c.Log = warningLogger(cmd)
		return restore.run(cmd, c)
	})
	if err := setFlags(serverCommand, s.Config); err != nil {
		return fmt.Errorf("the server's settings: %w", err)
	}
	return serverCommand.RunE(serverCommand, nil)
}

// setFlags sets flags from the keys of a configuration, which checkInstall has accepted.
func setFlags(cmd *cobra.Command, config map[string]any) error {
	for key, value := range config {
		text, err := flagText(value)
		if err == nil {
			err = setFlag(cmd.Flag(key), text)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// addSettings adds the flags of holt server and holt agent to flags. Their values are stored in settings, in the form that
// a configuration file uses.
func addSettings(flags *pflag.FlagSet, settings map[string]any) {
	add := func(f *pflag.Flag) {
		if f.Name == "token" || f.Name == "config" || flags.Lookup(f.Name) != nil {
			return
		}
		flags.Func(f.Name, f.Usage, func(value string) error {
			kind := f.Value.Type()
			isList := strings.HasSuffix(kind, "Slice") || kind == "stringToString"
			if earlier, ok := settings[f.Name].(string); ok && isList {
				value = earlier + "," + value
			}
			if err := f.Value.Set(value); err != nil {
				return err
			}
			settings[f.Name] = value
			if kind == "bool" {
				settings[f.Name] = f.Value.String() == "true"
			}
			return nil
		})
		added := flags.Lookup(f.Name)
		added.NoOptDefVal = f.NoOptDefVal
		added.Hidden = f.Name != "join" && f.Name != "virtual-ip" && f.Name != "backup-to"
	}
	newServer().Flags().VisitAll(add)
	newAgent().Flags().VisitAll(add)
}

func installToken(file string) (string, error) {
	if file == "" {
		return os.Getenv("HOLT_TOKEN"), nil
	}
	f, err := os.Open(file)
	if err != nil {
		return "", fmt.Errorf("--token-file: %w; copy it from the first server's data directory, or run holt token create", err)
	}
	defer f.Close()
	token, err := io.ReadAll(io.LimitReader(f, 4096))
	if err == nil && len(token) == 0 {
		err = fmt.Errorf("--token-file: %s is empty; copy it from the first server's data directory, or run holt token create", file)
	}
	return string(token), err
}

// checkInstall returns an error if this binary cannot run the services or, unless skipMachine is set, if the machine fails
// holt check.
func checkInstall(cmd *cobra.Command, services []install.Service, skipMachine bool) error {
	var roles []string
	for _, s := range services {
		roleCommand := newAgent()
		hint := "see holt agent --help"
		if s.Role == pki.RoleServer {
			roleCommand = newServer()
			hint = "put agent settings in the file that you pass to --agent-config"
			roles = append(roles, pki.RoleServer)
		}
		if s.RunsPods() {
			roles = append(roles, pki.RoleAgent)
		}
		for key := range s.Config {
			if roleCommand.Flag(key) == nil {
				return fmt.Errorf("%q is not a setting of holt %s; %s", key, s.Role, hint)
			}
		}
	}
	// Only an agent needs this check to pass. Any failure other than ErrNotBuilt is just a warning.
	if err := binary.Check(); err != nil && slices.Contains(roles, pki.RoleAgent) {
		if errors.Is(err, binary.ErrNotBuilt) {
			return err
		}
		cmd.PrintErrln("warning:", err)
	}
	if skipMachine {
		return nil
	}
	check := []string{"check", "--role", strings.Join(roles, ",")}
	if err := execute(cmd.Context(), check, cmd.OutOrStdout(), cmd.ErrOrStderr()); err != nil {
		return fmt.Errorf("%w; nothing was installed; to install anyway, pass --skip-check", err)
	}
	return nil
}
