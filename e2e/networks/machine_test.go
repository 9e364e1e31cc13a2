package networks

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// bound is how long anything may take. It is generous, because test machines are busy.
const bound = 2 * time.Minute

// bootScript runs its arguments as systemd would, in the machine's own mount and PID namespaces. It installs a hook for a floating IP,
// which asks the provider by writing to a file.
const bootScript = `mount -t tmpfs -o mode=755 none /run; mount --make-rshared /
printf '#!/bin/sh\nip address replace $HOLT_FLOATING_IP dev lo\necho $HOLT_SERVER_NAME >%s\n' "$PROVIDER_FILE" >/run/hook; chmod 700 /run/hook
while :; do "$@"; sleep 1; done`

type machine struct {
	*nstest.NS
	site *site
	name string
	// ip is the cluster address. publicIP is empty for a machine at home.
	ip, publicIP string
	// providerFile gets the name of the server whose hook has run last.
	providerFile string

	// images and holt replace the example images and the binary under test, unless they are empty.
	images, holt string

	programs harness.Programs
	dir      string
	power    *exec.Cmd
}

// begin must be the first call of each test.
func begin(t *testing.T) {
	testkit.Slow(t)
	testkit.RequireRoot(t)
	t.Parallel()
}

// prepare creates the machine's directory, and returns the path of its agent's configuration.
func (m *machine) prepare(t *testing.T) string {
	var err error
	m.programs, err = harness.FindPrograms()
	testkit.Must(t, err)
	m.dir = t.TempDir()
	const config = "{data-dir: %[1]s/agent, kubelet-dir: %[1]s/kubelet, log-dir: %[1]s/log, resolv-conf: %[1]s/resolv.conf, " +
		"registries: %[1]s/registries.yaml, import-dir: %[2]s, cgroup-root: /%[3]s%[4]d/%[5]s-%[6]s}"
	images := cmp.Or(m.images, m.programs.Images)
	path := filepath.Join(m.dir, "agent.yaml")
	testkit.Must(t, os.WriteFile(path, fmt.Appendf(nil, config, m.dir, images, cgroupPrefix, os.Getpid(), t.Name(), m.name), 0o600))
	testkit.Must(t, os.WriteFile(filepath.Join(m.dir, "resolv.conf"), []byte("nameserver 127.0.0.1\n"), 0o600))
	return path
}

// startServer starts a server, and waits until it is ready. It runs an agent too, unless the flags say otherwise.
func (m *machine) startServer(t *testing.T, flags ...string) {
	args := []string{"server", "--bind", m.ip, "--agent-config", m.prepare(t), "--agent"}
	if slices.Contains(flags, "--agent=false") {
		args = args[:3]
	}
	m.boot(t, slices.Concat(args, []string{"--data-dir", m.dir + "/server"}, flags))
	m.awaitKubectl(t, "ok", "get", "--raw=/readyz")
}

func (m *machine) startAgent(t *testing.T, flags ...string) {
	m.boot(t, append([]string{"agent", "--node-ip", m.ip, "--config", m.prepare(t)}, flags...))
}

// joinFlags returns the flags with which a machine of that role joins this server, which is the first one, at a host.
func (m *machine) joinFlags(role, host string, more ...string) []string {
	return append([]string{"--join", host, "--token-file", m.dir + "/server/" + role + "-token"}, more...)
}

func (m *machine) boot(t *testing.T, args []string) {
	log, err := os.Create(filepath.Join(m.dir, "holt.log"))
	testkit.Must(t, err)
	defer log.Close()
	namespaces := []string{"--mount", "--pid", "--fork", "--mount-proc", "--kill-child", "sh", "-c", bootScript, "-", cmp.Or(m.holt, m.programs.Holt)}
	m.power = exec.Command("unshare", slices.Concat(namespaces, args, []string{"--name", m.name})...)
	m.power.Env = append(os.Environ(), "PROVIDER_FILE="+m.providerFile)
	m.power.Stdout = log
	m.power.Stderr = log
	m.power.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testkit.Must(t, m.Do(m.power.Start))
	t.Cleanup(func() {
		m.cutPower(t)
		if t.Failed() {
			content, _ := m.readLog() // an empty log shows that too
			t.Logf("the log of %s ends with:\n%s", m.name, content[max(0, len(content)-3000):])
		}
	})
}

func (m *machine) readLog() (string, error) {
	content, err := os.ReadFile(filepath.Join(m.dir, "holt.log"))
	return string(content), err
}

// cutPower kills all processes of the machine, and waits until they are gone.
func (m *machine) cutPower(t *testing.T) {
	if m.power.ProcessState != nil {
		return
	}
	// unshare exits after the first process of the PID namespace, and that after all others.
	first := children(t, m.power.Process.Pid)[0]
	testkit.Must(t, syscall.Kill(first, syscall.SIGKILL))
	_ = m.power.Wait() // it reports the kill
}

// restart ends the process that was started from m.holt, which the boot script then starts again.
func (m *machine) restart(t *testing.T) {
	first := children(t, m.power.Process.Pid)[0]
	for _, pid := range children(t, first) {
		commandLine, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // a process that has exited does not match
		if strings.HasPrefix(string(commandLine), m.holt+"\x00") {
			testkit.Must(t, syscall.Kill(pid, syscall.SIGTERM))
			return
		}
	}
	t.Fatalf("%s does not run %s", m.name, m.holt)
}

func children(t *testing.T, parent int) (pids []int) {
	list, err := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", parent))
	testkit.Must(t, err)
	for field := range strings.FieldsSeq(string(list)) {
		pid, err := strconv.Atoi(field)
		testkit.Must(t, err)
		pids = append(pids, pid)
	}
	return pids
}

// run runs a program on a server, as its administrator.
func (m *machine) run(program string, args ...string) (string, error) {
	return runWith(m.dir+"/server/admin.kubeconfig", m.Do, program, args...)
}

// runWith starts a program through enter, and returns its output.
func runWith(kubeconfig string, enter func(func() error) error, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), bound/4)
	defer cancel()
	var out strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig, "HOME="+filepath.Dir(kubeconfig))
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := enter(cmd.Start); err != nil {
		return "", err
	}
	err := cmd.Wait()
	return out.String(), err
}

func (m *machine) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := m.run(m.programs.Kubectl, args...)
	if err != nil {
		t.Fatalf("kubectl %q: %v\n%s", args, err, out)
	}
	return out
}

func (m *machine) awaitKubectl(t *testing.T, pattern string, args ...string) string {
	t.Helper()
	return await(t, pattern, func() (string, error) { return m.run(m.programs.Kubectl, args...) })
}

// awaitStatus waits until holt status matches, whatever its exit code is.
func (m *machine) awaitStatus(t *testing.T, pattern string) {
	t.Helper()
	await(t, pattern, func() (string, error) {
		out, _ := m.run(m.programs.Holt, "status")
		return out, nil
	})
}

// await returns the first result without an error that matches the pattern.
func await(t *testing.T, pattern string, try func() (string, error)) string {
	t.Helper()
	want := regexp.MustCompile(pattern)
	for deadline := time.Now().Add(bound); ; <-time.After(time.Second / 2) {
		out, err := try()
		if err == nil && want.MatchString(out) {
			return out
		}
		if time.Now().After(deadline) {
			t.Fatalf("nothing has matched %q; the last result is %v:\n%s", pattern, err, out)
		}
	}
}
