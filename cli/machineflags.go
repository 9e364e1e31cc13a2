//go:build linux

package cli

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/holt-project/holt/cli/machine"
)

// folderFlags adds the flags for a server or agent that is stopped and has no file in /etc/holt.
func folderFlags(cmd *cobra.Command, folders *machine.Folders) {
	const when = ", if it is not running and not configured in /etc/holt"
	f := cmd.Flags()
	f.StringVar(&folders.ServerData, "server-data-dir", "", "the server's --data-dir"+when)
	f.StringVar(&folders.AgentData, "agent-data-dir", "", "the agent's --data-dir"+when)
	f.StringVar(&folders.Run, "run-dir", "", "the agent's --run-dir"+when)
	f.StringVar(&folders.CgroupRoot, "cgroup-root", "", "the agent's --cgroup-root"+when)
}

// roleSettings is a machine.Parser.
func roleSettings(role, dir string, args []string) (map[string]string, error) {
	cmd := newAgent()
	if role == machine.Server {
		cmd = newServer()
	}
	err := cmd.ParseFlags(args)
	if file := cmd.Flag("config").Value.String(); err == nil && file != "" {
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
