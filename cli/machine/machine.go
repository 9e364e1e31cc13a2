package machine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// The roles.
const (
	Server = "server"
	Agent  = "agent"
)

// ConfigDir has the configuration files of the units.
const ConfigDir = "/etc/holt"

// Machine is what Find has found.
type Machine struct {
	Server, Agent Role
	// Main is true in the network namespace of process 1. Units and installed files belong to that machine.
	Main bool
}

// Role is the server or the agent.
type Role struct {
	Name string
	// Present is true if the role runs, is configured, or has left a data directory.
	Present bool
	// PID is 0 unless the role runs.
	PID int
	// Settings has the value of each flag. Its directories are absolute. They are empty if they would be another machine's.
	Settings map[string]string
	// Err says why Settings may be wrong.
	Err error
}

// Parser returns the value of every flag for the arguments of a role that runs in dir. The values are usable even if it
// also returns an error.
type Parser func(role, dir string, args []string) (map[string]string, error)

// Directories are the settings of a role that neither runs nor has a configuration file.
type Directories struct{ ServerData, AgentData, Run, CgroupRoot string }

// Find looks for both roles.
func Find(parse Parser, given Directories) (Machine, error) {
	if os.Geteuid() != 0 {
		return Machine{}, errors.New("this command needs root: run it with sudo")
	}
	m := Machine{Main: sameFile("/proc/1/ns/net", ownNetwork)}
	m.Server = m.find(parse, Server, "")
	m.Server.adopt(m.Main, map[string]string{"data-dir": given.ServerData})
	m.Agent = m.find(parse, Agent, m.Server.Settings["agent-config"])
	m.Agent.Present = m.Agent.Present || m.Server.Settings["agent"] == "true"
	m.Agent.adopt(m.Main, map[string]string{"data-dir": given.AgentData, "run-dir": given.Run, "cgroup-root": given.CgroupRoot})
	return m, nil
}

// find describes one role. Problems go into Role.Err instead of being returned, because holt check reports them and
// continues, while holt reset stops.
func (m Machine) find(parse Parser, name, config string) Role {
	if file := filepath.Join(ConfigDir, name+".yaml"); m.Main && Exists(file) {
		config = cmp.Or(config, file)
	}
	p := process{dir: "/"}
	running := processes(name)
	if len(running) > 0 {
		p = running[0]
	} else if config != "" {
		p.args = []string{"--config", config}
	}
	r := Role{Name: name, PID: p.pid, Present: p.pid != 0 || config != ""}
	r.Settings, r.Err = parse(name, p.dir, p.args)
	for _, key := range []string{"data-dir", "run-dir", "kubelet-dir", "log-dir", "agent-config", "resolv-conf", "keyring", "snapshot-dir"} {
		if path := r.Settings[key]; path != "" && !filepath.IsAbs(path) {
			r.Settings[key] = filepath.Join(p.dir, path)
		}
	}
	if len(running) > 1 {
		r.Err = fmt.Errorf("processes %d and %d are both running holt %s: stop one of them", p.pid, running[1].pid, name)
	}
	return r
}

// adopt takes the given directories, unless they contradict a process or a configuration file.
// It records a contradiction in r.Err.
func (r *Role) adopt(defaults bool, given map[string]string) {
	for key, path := range given {
		// If the working directory is unknown, the path is used as given.
		if absolute, err := filepath.Abs(path); err == nil && path != "" {
			path = absolute
		}
		switch {
		case r.Present && path != "" && path != filepath.Clean(r.Settings[key]):
			r.Err = fmt.Errorf("the %s on this machine already uses %s=%s, but you passed %s: leave the flag out to use the existing value", r.Name, key, r.Settings[key], path)
		case !r.Present && (path != "" || !defaults):
			r.Settings[key] = path
		}
	}
	// A lock file that cannot be examined counts as missing.
	r.Present = r.Present || Exists(r.Path("lock"))
}

// Roles returns the roles that are present.
func (m Machine) Roles() []Role {
	var roles []Role
	for _, r := range []Role{m.Server, m.Agent} {
		if r.Present {
			roles = append(roles, r)
		}
	}
	return roles
}

// Path names a file of the data directory. It is empty without a data directory.
func (r Role) Path(name string) string {
	if r.Settings["data-dir"] == "" {
		return ""
	}
	return filepath.Join(r.Settings["data-dir"], name)
}

// Exists reports whether there is a file, a directory or a link.
// It returns false if the path cannot be examined.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
