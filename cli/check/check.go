package check

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/cli/machine"
)

// Level says how bad a finding is.
type Level string

// The levels.
const (
	OK      Level = "ok"
	Warning Level = "warning"
	Failure Level = "failure"
)

// TopicConfiguration is the only topic whose messages can quote a configuration file.
const TopicConfiguration = "configuration"

// Finding is one result.
type Finding struct {
	Topic   string `json:"topic"`
	Level   Level  `json:"level"`
	Message string `json:"message"`
	Remedy  string `json:"remedy,omitempty"`
}

// Report has all findings. Failures come last, where a terminal still shows them.
type Report struct {
	Findings []Finding `json:"findings"`
	Failures int       `json:"failures"`
	Warnings int       `json:"warnings"`
}

// checker is the input and the output of the checks.
type checker struct {
	machine       machine.Machine
	server, agent bool // the roles to check for
	files         fs.FS
	network       machine.Network
	topic         string
	findings      []Finding
}

// topics lists the checks. fine is the message if a check finds nothing.
var topics = []struct {
	name      string
	agentOnly bool
	run       func(*checker)
	fine      string
}{
	{TopicConfiguration, false, configuration, "the settings and the node name are valid"},
	{"holt", false, processes, "not installed yet"},
	{"kernel", true, systemCalls, "has all system calls"},
	{"modules", true, modules, "no missing kernel modules were found"},
	{"cgroups", true, cgroups, "all controllers are there"},
	{"swap", true, swap, "container memory and secrets cannot be written to swap"},
	{"limits", true, limits, "enough memory and inotify instances"},
	{"selinux", true, selinux, "not enforcing"},
	{"systemd", true, systemd, "no drop-in is missing"},
	{"clock", false, clock, "synchronized"},
	{"cpu", false, cpu, "no sign of starvation"},
	{"disk", false, disks, "has room"},
	{"folders", true, nodeDirectories, "drivers and log collectors can find the directories that they expect"},
	{"sized", true, sizedVolumes, "has loop devices and e2fsprogs"},
	{"xfs", true, optional(checkXFS), "xfsprogs is installed for volumes with fsType: xfs"},
	{"replicated", true, optional(drbd.Check), "has DRBD 8.4 and drbd-utils"},
	{"network", false, routes, "no conflicting addresses or routes"},
	{"latency", false, latency, "none of the open connections to servers are slow"},
	{"ports", false, freePorts, "no other program is using Holt's ports"},
	{"public", false, publicPorts, "nothing listens on a public address"},
	{"address", false, privateAddress, "the cluster address looks right"},
	{"wireguard", true, encryption, "nothing is missing"},
	{"firewall", false, firewalls, "drops nothing by default"},
	{"dns", true, resolvers, "a name server is configured"},
	{"engines", true, engines, "no other container engine is running"},
	{"cloud", false, cloud, "no known cloud"},
}

// Run checks the machine for the given roles. Without roles it takes the roles that are present, or else both.
func Run(m machine.Machine, roles []string) Report {
	c := &checker{machine: m, files: os.DirFS("/"), topic: "network",
		server: slices.Contains(roles, machine.Server), agent: slices.Contains(roles, machine.Agent)}
	if len(roles) == 0 {
		c.server = m.Server.Present || !m.Agent.Present
		c.agent = m.Agent.Present || !m.Server.Present
	}
	var err error
	// After a failure, the checks still run on the part of the network that could be read.
	if c.network, err = machine.ReadNetwork(); err != nil {
		c.add(Warning, err.Error(), "run holt check again")
	}
	for _, t := range topics {
		if t.agentOnly && !c.agent {
			continue
		}
		before := len(c.findings)
		c.topic = t.name
		// It either adds a finding about what it cannot read, or skips it.
		t.run(c)
		if len(c.findings) == before {
			c.add(OK, t.fine, "")
		}
	}
	byLevel := map[Level][]Finding{}
	for _, f := range c.findings {
		byLevel[f.Level] = append(byLevel[f.Level], f)
	}
	return Report{slices.Concat(byLevel[OK], byLevel[Warning], byLevel[Failure]), len(byLevel[Failure]), len(byLevel[Warning])}
}

// Print writes the report as text.
func (r Report) Print(w io.Writer) {
	for _, f := range r.Findings {
		fmt.Fprintf(w, "%-8s %-14s %s\n", f.Level, f.Topic, f.Message)
		if f.Remedy != "" {
			fmt.Fprintf(w, "%23s fix: %s\n", "", f.Remedy)
		}
	}
}

// add records a finding for the current topic. Checks report their errors this way and continue, so that one run shows
// every problem.
func (c *checker) add(level Level, message, nextStep string) {
	c.findings = append(c.findings, Finding{c.topic, level, message, nextStep})
}

func (c *checker) roles() []machine.Role {
	var roles []machine.Role
	if c.server {
		roles = append(roles, c.machine.Server)
	}
	if c.agent {
		roles = append(roles, c.machine.Agent)
	}
	return roles
}

// read returns a file's trimmed content, or "" if it cannot be read.
func (c *checker) read(path string) string {
	data, _ := fs.ReadFile(c.files, strings.TrimPrefix(path, "/"))
	return strings.TrimSpace(string(data))
}

// rows returns the fields of each line that has at least the given number of fields.
func (c *checker) rows(path string, fields int) [][]string {
	var rows [][]string
	for line := range strings.Lines(c.read(path)) {
		if row := strings.Fields(line); len(row) >= fields {
			rows = append(rows, row)
		}
	}
	return rows
}

func (c *checker) glob(pattern string) []string {
	names, _ := fs.Glob(c.files, strings.TrimPrefix(pattern, "/")) // the patterns are well-formed
	return names
}

func (c *checker) has(pattern string) bool { return len(c.glob(pattern)) > 0 }
