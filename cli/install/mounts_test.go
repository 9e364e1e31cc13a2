package install

import (
	"strings"
	"testing"
)

// requiredMounts returns the values of RequiresMountsFor in a unit file.
func requiredMounts(unit string) (values []string) {
	for line := range strings.Lines(unit) {
		if value, ok := strings.CutPrefix(line, "RequiresMountsFor="); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

func TestAServerWaitsForTheDisksOfBothDataDirectories(t *testing.T) {
	const dropIn = "/etc/systemd/system/holt@server.service.d/mounts.conf"
	m := newMachine(t)
	m.install("holt@server")
	m.equal([]string{"/var/lib/holt/%i /var/lib/holt/agent"}, requiredMounts(m.files()[localUnit]))
	m.equal(false, exists(m.Root+dropIn))

	m.put("/srv/agent.yaml", "data-dir: /pods\n")
	m.Settings = map[string]any{"data-dir": "/mnt/100% mine", "agent-config": "/srv/agent.yaml"}
	m.install("holt@server")
	m.equal([]string{`"/mnt/100%% mine"`, `"/pods"`}, requiredMounts(m.files()[dropIn]))
	m.equal(true, strings.Contains(m.files()[Record], dropIn))
	m.install()

	m.Settings = map[string]any{"data-dir": "/var/lib/holt/server", "agent-config": ""}
	m.install("holt@server")
	m.equal([]string(nil), requiredMounts(m.files()[dropIn]))
}

func TestAnAgentWaitsForItsDisk(t *testing.T) {
	m := newMachine(t)
	m.join(agentToken)
	m.Settings["data-dir"] = "/pods"
	m.install("holt@agent")
	m.equal([]string{`"/pods"`}, requiredMounts(m.files()["/etc/systemd/system/holt@agent.service.d/mounts.conf"]))
}
