package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/cli/sshinstall"
)

const (
	sshInstallHelp = `With --ssh, the command installs Holt on other machines, using your own ssh program and its configuration. It checks
the machines, shows which addresses and encryption it would use, and asks before it installs. It then adds a context
to your kubeconfig. Run it again to continue after an interruption, or to add machines.`

	sshInstallExample = `  # Create a cluster of three machines from your laptop.
  holt install --ssh root@a,root@b,root@c --from holt-VERSION-linux-amd64.tar.gz`
)

// sshOnlyFlags are the flags of holt install that need --ssh.
var sshOnlyFlags = []string{"ssh", "from", "servers", "yes", "dry-run", "kubeconfig", "context", "user"}

// sshSettings are the flags of holt server that --ssh accepts, with their usage.
var sshSettings = map[string]string{
	"tls-san":        "DNS `name` of the API, for the servers' certificates; with --ssh, your kubeconfig uses it too",
	"pod-encryption": "`mode` in which a new cluster encrypts pod traffic: auto, always or never (default: auto)",
}

// sshInstallFlags are the flags of holt install --ssh.
type sshInstallFlags struct {
	options  sshinstall.Options
	yes      bool
	settings map[string]any
}

// add adds the flags. On Linux, the command already has the flags of holt server, which store their values in settings.
func (s *sshInstallFlags) add(cmd *cobra.Command, settings map[string]any) {
	f := cmd.Flags()
	o := &s.options
	f.StringSliceVar(&o.Destinations, "ssh", nil, "install on these `machines` over SSH, such as root@a,root@b,root@c")
	f.StringArrayVar(&o.From, "from", nil,
		"with --ssh: archive or binary `file` of Holt for Linux; repeat it for each architecture (default on Linux: this binary)")
	f.IntVar(&o.Servers, "servers", 0, "with --ssh: how many servers the cluster should have (default: 3, or 1 with fewer than three machines)")
	yesFlag(cmd, &s.yes, "with --ssh: install without asking for confirmation")
	f.BoolVar(&o.DryRun, "dry-run", false, "with --ssh: check the machines and show the plan, but install nothing")
	f.StringVar(&o.Kubeconfig, "kubeconfig", "", "with --ssh: kubeconfig file to add the cluster to (default: $KUBECONFIG or ~/.kube/config)")
	f.StringVar(&o.Context, "context", "", "with --ssh: name of the new context (default: holt, unless that is taken)")
	completeFlag(cmd, "context", contextNames)
	f.StringVar(&o.User, "user", "", "with --ssh: your user name in the cluster (default: your login name)")

	s.settings = settings
	for name, usage := range sshSettings {
		if f.Lookup(name) == nil {
			f.Func(name, usage, func(value string) error {
				if earlier, ok := settings[name].(string); ok && name == "tls-san" {
					value = earlier + "," + value
				}
				settings[name] = value
				return nil
			})
		}
		f.Lookup(name).Usage = usage
		f.Lookup(name).Hidden = false
	}
}

// checkSSHFlags rejects flags that would have no effect, either with --ssh or without it.
func checkSSHFlags(cmd *cobra.Command) (err error) {
	overSSH := cmd.Flags().Changed("ssh")
	cmd.Flags().Visit(func(f *pflag.Flag) {
		needsSSH := slices.Contains(sshOnlyFlags, f.Name)
		worksBothWays := sshSettings[f.Name] != "" || f.Name == "skip-check"
		if needsSSH && !overSSH {
			err = fmt.Errorf("--%s needs --ssh", f.Name)
		}
		if overSSH && !needsSSH && !worksBothWays {
			err = fmt.Errorf("--%s cannot be used with --ssh; run holt install with that flag on the machine itself", f.Name)
		}
	})
	return err
}

func (s *sshInstallFlags) run(cmd *cobra.Command, skipCheck bool) error {
	o := s.options
	if cmd.Flags().Changed("servers") && o.Servers == 0 {
		return errors.New("invalid --servers 0; use an odd number, such as 1, 3 or 5")
	}
	o.SkipCheck = skipCheck
	o.Encryption, _ = s.settings["pod-encryption"].(string)
	if names, ok := s.settings["tls-san"].(string); ok {
		o.TLSNames = strings.Split(names, ",")
	}
	o.Kubeconfig = cmp.Or(o.Kubeconfig, os.Getenv("KUBECONFIG"), ownKubeconfig())
	// Other commands prefer a server's admin.kubeconfig if this machine has one.
	_, adminErr := os.Stat(adminKubeconfig)
	o.KubeconfigIsDefault = o.Kubeconfig == defaultKubeconfig() || adminErr != nil && !cmd.Flags().Changed("kubeconfig")
	o.User = cmp.Or(o.User, loginName())
	o.Out = cmd.OutOrStdout()
	o.Confirm = func(question string) error {
		if s.yes {
			return nil
		}
		return askYes(cmd, question)
	}
	return sshinstall.Run(cmd.Context(), o)
}

// loginName returns the local user's name without a Windows domain, or "" if it is unknown.
func loginName() string {
	current, err := user.Current()
	if err != nil {
		return ""
	}
	return current.Username[strings.LastIndex(current.Username, `\`)+1:]
}
