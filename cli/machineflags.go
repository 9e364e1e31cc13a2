//go:build linux

package cli

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/cli/machine"
)

// dirFlags adds the flags that locate a server or an agent that is not running and has no configuration in /etc/holt.
func dirFlags(cmd *cobra.Command, dirs *machine.Directories) {
	const when = ", if it is not running and not configured in /etc/holt"
	f := cmd.Flags()
	f.StringVar(&dirs.ServerData, "server-data-dir", "", "the server's --data-dir"+when)
	f.StringVar(&dirs.AgentData, "agent-data-dir", "", "the agent's --data-dir"+when)
	f.StringVar(&dirs.Run, "run-dir", "", "the agent's --run-dir"+when)
	f.StringVar(&dirs.CgroupRoot, "cgroup-root", "", "the agent's --cgroup-root"+when)
}

// roleSettings is a machine.Parser. It returns the value of every flag of a server or an agent that was started in dir with
// args, including the values from its configuration file. After an error it still returns the values that it has.
func roleSettings(role, dir string, args []string) (map[string]string, error) {
	cmd := newAgent()
	if role == machine.Server {
		cmd = newServer()
	}
	err := cmd.ParseFlags(args)
	file := flagValue(cmd, "config")
	if err == nil && file != "" {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		err = fromFile(cmd, file)
	}
	settings := map[string]string{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		settings[f.Name] = f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			settings[f.Name] = strings.Join(list.GetSlice(), ",")
		}
	})
	return settings, err
}
