package install

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/upgrade"
)

var agentToken = "holt1.agent.abcd1234." + strings.Repeat("a", 32) + "." + strings.Repeat("b", 64)

// machine is a folder with a stand-in for systemd. e2e/vm has the real one.
type machine struct {
	Installer
	t                  *testing.T
	enabled, restarted []string
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t}
	root := t.TempDir()
	m.Installer = Installer{Root: root, Program: root + "/srv/holt", LinkKubectl: true, Out: io.Discard, Command: m.systemd,
		Check:      func([]Service) error { return nil },
		IsOwnToken: func(context.Context, []string, pki.Identity, pki.Token) bool { return false }}
	for _, path := range []string{"/srv/holt", "/run/systemd/system/other", "/etc/systemd/system/other", "/proc/1/stat"} {
		m.put(path, "1")
	}
	m.must(os.Symlink(root+localProgram, root+"/proc/1/exe"))
	return m
}

func (m *machine) systemd(_ context.Context, _ string, args ...string) ([]byte, error) {
	switch args[0] {
	case "enable":
		m.enabled = append(m.enabled, args[1])
	case "restart":
		m.restarted = append(m.restarted, args[1])
	case "is-enabled", "is-active":
		if !slices.Contains(m.enabled, args[1]) {
			return nil, errors.New("disabled")
		}
	}
	return []byte("1\n"), nil
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) equal(want, got any) {
	m.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		m.t.Errorf("(-want +got):\n%s", diff)
	}
}

func (m *machine) put(path, content string) {
	m.must(os.MkdirAll(filepath.Dir(m.Root+path), 0o755))
	m.must(os.WriteFile(m.Root+path, []byte(content), 0o644))
}

func (m *machine) files() map[string]string {
	all := map[string]string{}
	m.must(fs.WalkDir(os.DirFS(m.Root), ".", func(path string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && d.Type().IsRegular() {
			content, err = os.ReadFile(m.Root + "/" + path)
		}
		all["/"+path] = string(content)
		return err
	}))
	return all
}

func (m *machine) install(wantRestarted ...string) {
	m.t.Helper()
	m.restarted = nil
	_, err := m.Run(m.t.Context())
	m.must(err)
	m.equal(wantRestarted, m.restarted)
}

func (m *machine) join(token string) {
	m.Token = token
	m.Settings = map[string]any{"join": "10.0.0.1"}
}

func (m *machine) enrol(role string) {
	authority, err := pki.NewAuthority(time.Now())
	m.must(err)
	dir := m.Root + "/var/lib/holt/" + role + "/tls"
	m.must(os.MkdirAll(dir, 0o700))
	m.must(pki.Identity{Pair: pki.Pair{CertPEM: authority.CertPEM, KeyPEM: authority.KeyPEM}, AuthorityPEM: authority.CertPEM}.Save(dir))
}

func TestInstallRepeatsAndItsRecordUndoesIt(t *testing.T) {
	m := newMachine(t)
	fresh := m.files()
	m.install("holt@server")
	installed := m.files()
	m.equal("agent: true\n", installed[configFile("server")])
	m.install()
	m.equal(installed, m.files())

	m.Settings = map[string]any{"virtual-ip": "10.0.0.10"}
	m.install("holt@server")
	m.equal("agent: true\nvirtual-ip: 10.0.0.10\n", m.files()[configFile("server")])
	for _, path := range slices.Backward(strings.Fields(m.files()[Record])) {
		m.must(os.Remove(m.Root + path))
	}
	m.equal(fresh, m.files())
}

func TestARewrittenConfigurationKeepsItsValues(t *testing.T) {
	m := newMachine(t)
	m.install("holt@server")
	m.put(configFile("server"), "agent: true\nname: 007\noidc-client-id: 123456789012345678901\nport: 7000\n")
	m.Settings = map[string]any{"virtual-ip": "10.0.0.10"}
	m.install("holt@server")
	m.equal("agent: true\nname: \"007\"\noidc-client-id: \"123456789012345678901\"\nport: 7000\nvirtual-ip: 10.0.0.10\n", m.files()[configFile("server")])
}

func TestTheFirstInstallAsksForARestartOfNetworkd(t *testing.T) {
	for running, want := range map[string]int{"systemd-networkd": 1, "NetworkManager": 0} {
		m := newMachine(t)
		out := &strings.Builder{}
		m.enabled = []string{running}
		m.Out = out
		m.install("holt@server")
		m.install()
		m.equal(want, strings.Count(out.String(), "systemctl restart systemd-networkd"))
	}
}

func TestOnlyRootReadsTheToken(t *testing.T) {
	utf16 := "\xff\xfe" + strings.Join(strings.Split(agentToken+"\r\n", ""), "\x00") + "\x00"
	for _, saved := range []string{"\xef\xbb\xbf" + agentToken + "\r\n", utf16} {
		m := newMachine(t)
		m.join(saved)
		m.install("holt@agent")
		m.install()
		m.equal("join: 10.0.0.1\ntoken-file: /etc/holt/token\n", m.files()[configFile("agent")])
		m.equal(agentToken+"\n", m.files()[tokenFile])
		info, err := os.Stat(m.Root + tokenFile)
		m.must(err)
		m.equal(fs.FileMode(0o600), info.Mode())
	}
}

func TestAFileThatCannotBeBackedUpIsNotReplaced(t *testing.T) {
	m := newMachine(t)
	unit := m.Root + localUnit
	m.must(os.MkdirAll(filepath.Dir(unit), 0o755))
	m.must(os.Symlink(unit, unit)) // not even root can read a loop
	if _, err := m.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot back up "+localUnit) {
		t.Errorf("the error is %v", err)
	}
	if _, err := os.Readlink(unit); err != nil {
		t.Errorf("the file was replaced: %v", err)
	}
	if slices.Contains(strings.Fields(m.files()[Record]), localUnit) {
		t.Error("the file is recorded as installed, so a reset would remove it")
	}
	m.must(os.Remove(unit))
	m.install("holt@server")
}

func TestUpgradeKeepsTheAdministratorsFiles(t *testing.T) {
	const config = "# mine\r\nname: a\r\n"
	for _, units := range [][]string{{"holt@server", "holt@agent"}, {"holt@agent"}} {
		m := newMachine(t)
		m.enabled = slices.Clone(units)
		kept := []string{configFile("server"), configFile("agent"), "/usr/local/bin/kubectl"}
		for _, path := range append(kept, localProgram, localUnit) {
			m.put(path, config)
		}
		m.install(units...)
		got := m.files()
		m.equal("1", got[localProgram])
		m.equal(config, got[localUnit+".old"])
		for _, path := range kept {
			m.equal(config, got[path])
			m.equal(false, strings.Contains(got[Record], path))
		}
	}
}

func TestAPackageKeepsItsFiles(t *testing.T) {
	m := newMachine(t)
	m.put(packagedProgram, "2")
	m.put(packagedUnit, "")
	m.Program = m.Root + packagedProgram
	m.install("holt@server")
	m.install("holt@server") // the process runs another file, as after an upgrade of the package
	if record := m.files()[Record]; strings.Contains(record, "systemd") || strings.Contains(record, "bin/holt") {
		t.Errorf("the record has files of the package:\n%s", record)
	}
}

func TestAMachineThatHasJoinedGetsAnotherServerWithoutAToken(t *testing.T) {
	m := newMachine(t)
	m.install("holt@server")
	m.enrol("server")
	m.join("")
	m.install("holt@server")
	m.equal("agent: true\njoin: 10.0.0.1\n", m.files()[configFile("server")])
}

func TestANodeThatHasMissedARotationAcceptsANewToken(t *testing.T) {
	m := newMachine(t)
	m.put(configFile("agent"), "")
	m.enrol("agent")
	m.join(agentToken)
	m.IsOwnToken = func(_ context.Context, servers []string, _ pki.Identity, _ pki.Token) bool {
		return slices.Equal(servers, []string{"https://10.0.0.1:6443"})
	}
	m.install("holt@agent")
	m.equal(agentToken+"\n", m.files()[tokenFile])
}

func TestARefusalChangesNothing(t *testing.T) {
	for want, prepare := range map[string]func(*machine){
		"systemd is not running": func(m *machine) { m.must(os.RemoveAll(m.Root + "/run")) },
		"old kernel":             func(m *machine) { m.Check = func([]Service) error { return errors.New("old kernel") } },
		"not a join token":       func(m *machine) { m.join("x") },
		"needs --token-file":     func(m *machine) { m.join("") },
		"needs --join":           func(m *machine) { m.Token = agentToken },
		"not a server's address": func(m *machine) {
			m.join(agentToken)
			m.Settings["join"] = "a,http://b"
		},
		"has the role server": func(m *machine) {
			m.put(configFile("server"), "")
			m.join(agentToken)
		},
		"another cluster": func(m *machine) {
			m.put(configFile("agent"), "")
			m.enrol("agent")
			m.join(agentToken)
		},
		"systemctl stop holt@server && mv -T /var/lib/holt/server /var/lib/holt/server.old": func(m *machine) {
			m.put(configFile("server"), "")
			m.enrol("server")
			m.join(strings.Replace(agentToken, "agent", "server", 1))
			m.IsOwnToken = func(context.Context, []string, pki.Identity, pki.Token) bool { return true }
		},
		"without a systemd unit": func(m *machine) { m.enrol("agent") },
		"server.yaml":            func(m *machine) { m.put(configFile("server"), "{") },
		"from a package": func(m *machine) {
			m.put(packagedUnit, "")
			m.put(packagedProgram, "")
		},
		"take precedence over the package": func(m *machine) {
			m.put(packagedUnit, "")
			m.put(packagedProgram, "")
			m.put(localUnit, "")
		},
	} {
		m := newMachine(t)
		prepare(m)
		before := m.files()
		if _, err := m.Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		m.equal(before, m.files())
	}
}

func TestUpgradeKeysStayUntilTheyAreReplaced(t *testing.T) {
	m := newMachine(t)
	for _, c := range []struct {
		given upgrade.Keys
		want  string
	}{{upgrade.Keys{"old", "new"}, "old\nnew\n"}, {nil, "old\nnew\n"}, {upgrade.Keys{"new"}, "new\n"}} {
		m.UpgradeKeys = c.given
		_, err := m.Run(t.Context())
		m.must(err)
		m.equal(c.want, m.files()[upgrade.KeyFile])
		m.equal("agent: true\n", m.files()[configFile("server")]) // a released holt must know every key
	}
}
