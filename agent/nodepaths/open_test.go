package nodepaths_test

import (
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// machine is a folder that stands for a machine's root.
type machine struct {
	*testing.T
	root string
}

func newMachine(t *testing.T, dir, name, script string) machine {
	m := machine{t, dir + "/" + name}
	testkit.Must(t, os.MkdirAll(m.root+"/data", 0o755))
	m.shell(script)
	return m
}

func (m machine) shell(script string) string {
	m.Helper()
	cmd := exec.CommandContext(m.Context(), "sh", "-ec", script)
	cmd.Dir = m.root
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.Fatalf("%s in %s: %v: %s", script, m.root, err, out)
	}
	return string(out)
}

// open starts the agent of a data folder, wants the given folders as its choice, and returns its log.
func (m machine) open(data, kubelet, logs string, podsRun bool, want string) string {
	m.Helper()
	var log strings.Builder
	p, err := nodepaths.Open(nodepaths.Paths{Kubelet: m.root + "/" + kubelet, Logs: m.root + "/" + logs}, m.root+"/"+data, podsRun,
		slog.New(slog.NewTextHandler(&log, nil)))
	testkit.Must(m, err)
	if got := strings.ReplaceAll(p.Kubelet+" "+p.Logs, m.root+"/", ""); got != want {
		m.Fatalf("%s uses %s, want %s; log: %s", m.root, got, want, &log)
	}
	return log.String()
}

func TestADriversMountReachesTheNode(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	for name, c := range map[string]struct{ script, mounts string }{
		"private": {"", "1\n"},
		"disk":    {"mkdir kubelet; mount -t tmpfs none kubelet", "1\n"},
		"link":    {"mkdir disk; ln -s disk kubelet", "1\n"},
		"shared":  {"mkdir var; mount -t tmpfs none var; mount --make-shared var; mkdir var/k; ln -s var/k kubelet", "1\n"},
	} {
		m := newMachine(t, dir, name, c.script)
		for range 3 {
			m.open("data", "kubelet", "log", false, "kubelet log")
		}
		if got := m.shell(`grep -cF "$PWD/" /proc/self/mounts`); got != c.mounts {
			t.Errorf("%s has %s mounts after three starts, want %s", name, got, c.mounts)
		}
		m.shell(`mkdir kubelet/pods/1; unshare -m --propagation unchanged sh -ec 'mount -t tmpfs none kubelet/pods/1; touch kubelet/pods/1/file'
			ls kubelet/pods/1/file`)
	}
}

func TestTheFoldersOfOthersAreLeftAlone(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	for name, c := range map[string]struct{ script, want, flag string }{
		"kubelet":     {"mkdir -p kubelet/pods/1 log/pods/a_b_1", "data/kubelet data/log", "--log-dir"},
		"idle":        {"mkdir kubelet; touch kubelet/cpu_manager_state", "data/kubelet log", "--kubelet-dir"},
		"k0s":         {"mkdir -p log/pods/a_b_1", "kubelet data/log", "--log-dir"},
		"read-only":   {"mkdir kubelet; mount -t tmpfs -o ro none kubelet", "data/kubelet log", "--kubelet-dir"},
		"of hostPath": {"mkdir -p kubelet/pods kubelet/plugins/driver log/pods", "kubelet log", ""},
	} {
		m := newMachine(t, dir, name, c.script)
		state := "true"
		for i, folder := range []string{"kubelet", "log"} {
			if strings.Fields(c.want)[i] != folder {
				state += "; find " + folder + `; grep -F "$PWD/` + folder + `" /proc/self/mounts || true`
			}
		}
		before := m.shell(state)
		for _, podsRun := range []bool{false, true, false} {
			if log := m.open("data", "kubelet", "log", podsRun, c.want); !strings.Contains(log, c.flag) || (log == "") != (c.flag == "") {
				t.Errorf("%s: the log is %q, want %q", name, log, c.flag)
			}
		}
		if after := m.shell(state); after != before {
			t.Errorf("%s was\n%s\nand is\n%s", name, before, after)
		}
	}
	m := newMachine(t, dir, "two agents", "mkdir second")
	m.open("data", "kubelet", "log", false, "kubelet log")
	m.open("second", "kubelet", "log", false, "second/kubelet second/log")
	m.open("data", "kubelet", "log", true, "kubelet log")
}

func TestFoldersChangeOnlyWithoutPods(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	m := newMachine(t, dir, "m", "mkdir -p kubelet/pods/1 log/pods/a_b_1")
	m.open("data", "kubelet", "log", false, "data/kubelet data/log")
	m.shell("rm -r kubelet log")
	if log := m.open("data", "kubelet", "log", true, "data/kubelet data/log"); !strings.Contains(log, "reboot") {
		t.Errorf("the log is %q", log)
	}
	m.open("data", "kubelet", "log", false, "kubelet log")
	m.shell("mkdir kubelet/pods/2 log/pods/a_b_2; ls data/logs/a_b_2")
	m.open("data", "k", "l", true, "kubelet log")
	m.open("data", "k", "l", false, "k l")
	m.open("data", "kubelet", "log", false, "kubelet log")

	m.shell("echo '{}' >data/paths.json")
	if _, err := nodepaths.Recorded(m.root + "/data"); err == nil || !strings.Contains(err.Error(), "delete it") {
		t.Errorf("a damaged record gives %v", err)
	}
}

// A shim of a release writes and rotates on, and both the release's agent and collectors see all logs.
func TestLogsOfARelease(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	for name, script := range map[string]string{
		"one-disk":  "",
		"two-disks": "mkdir log; mount -t tmpfs none log",
		"linked":    "mkdir disk; ln -s ../disk data/logs",
		"mounted":   "mkdir data/logs; mount -t tmpfs none data/logs",
	} {
		m := newMachine(t, dir, name, script)
		log, err := crilog.Open(m.root+"/data/logs/a_b_1/c/0.log", 1)
		testkit.Must(t, err)
		for _, line := range []string{"first", "second", "third"} {
			log.Copy(strings.NewReader(line+"\n"), crilog.Stdout)
			m.open("data", "kubelet", "log", true, "kubelet log")
		}
		testkit.Must(t, log.Close())
		m.shell(`mkdir log/pods/a_new_2; [ $(grep -cF "$PWD/log/pods" /proc/self/mounts) -le 1 ]
			for d in data/logs log/pods; do grep first $d/a_b_1/c/0.log.2; grep third $d/a_b_1/c/0.log; ls $d/a_new_2; done`)
	}
}
