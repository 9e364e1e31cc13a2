package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestSiteProcess follows the process of sites from the first site to the reset of its machine.
func TestSiteProcess(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	node := c.Agents()[0]
	site := nodeURL(node, 80)
	service := nodeURL(node, whoamiIn(t, c, "web", 1))
	pods, err := c.AwaitPods(within(t, bound), "web", "", 1, harness.Ready)
	testkit.Must(t, err)
	awaitProcess := func(what string, holds func(pid int, hasCgroup bool) bool) (pid int) {
		t.Helper()
		testkit.Must(t, harness.Await(within(t, bound), what, func(context.Context) (err error) {
			var hasCgroup bool
			pid, hasCgroup, err = c.SiteProcess(node.Name)
			if err == nil && !holds(pid, hasCgroup) {
				err = fmt.Errorf("the process is %d; the cgroup exists: %v", pid, hasCgroup)
			}
			return err
		}))
		return pid
	}
	nothing := func(_ int, hasCgroup bool) bool { return !hasCgroup }
	awaitServed := func(old int) int {
		t.Helper()
		_, err := harness.AwaitAnswers(within(t, bound), site, 1)
		testkit.Must(t, err)
		return awaitProcess("a new process", func(pid int, _ bool) bool { return pid != 0 && pid != old })
	}
	createSite := func() int {
		kubectl(t, c, "create", "ingress", "site", "-n", "web", "--default-backend=whoami:80")
		return awaitServed(0)
	}

	awaitProcess("a node without sites has no process", nothing)
	pid := createSite()
	checkConfined(t, pid, c.Local.DataDir(node.Name)+"/tls", c.Local.RunDir(node.Name))

	askAgain := (&upgrade{t: t, cluster: c}).openConnections([]string{service})
	stopLoad := loadWithoutRefusal(t, site)
	for range 3 {
		testkit.Must(t, syscall.Kill(pid, syscall.SIGKILL))
		awaitProcess("the process has ended", func(now int, _ bool) bool { return now != pid })
		_, err := harness.Ask(within(t, bound), site)
		testkit.Must(t, err)
		pid = awaitServed(pid)
	}
	stopLoad()
	askAgain()
	checkSameLives(t, c, "web", "", harness.Lives(pods))
	hostShell{t, node}.await(true, "kubectl get events -A --kubeconfig "+c.Local.Kubeconfig(), "SiteProcessEnded", "signal: killed")

	kubectl(t, c, "delete", "ingress", "site", "-n", "web")
	awaitProcess("the process ends with the last site", nothing)

	testkit.Must(t, syscall.Kill(createSite(), syscall.SIGSTOP)) // so it cannot notice the end of the agent by itself
	testkit.Must(t, syscall.Kill(node.PID, syscall.SIGKILL))
	awaitProcess("the process ends with its agent", func(pid int, _ bool) bool { return pid == 0 })
	shell := hostShell{t, node}
	shell.await(true, shell.resetCommand(c)+" --force", "Remove the cgroup of sites")
	awaitProcess("the reset removes the cgroup", nothing)
}

func TestUpgradeNeedsTheSiteProcess(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Combined: true})
	host := hostShell{t, c.Servers()[0]}
	kubectl(t, c, "create", "ingress", "site", "--default-backend=none:80")
	ask := "curl --silent --max-time 60 --include " + nodeURL(host.host, 80)
	host.await(true, ask, "HTTP/1.1 503")

	binary, err := os.ReadFile(programs.Holt)
	testkit.Must(t, err)
	broken := filepath.Join(t.TempDir(), "holt") // its process of sites cannot list its descriptors, and ends
	testkit.Must(t, os.WriteFile(broken, bytes.ReplaceAll(binary, []byte("/proc/self/fd"), []byte("/proc/self/no")), 0o600))
	(&upgrade{t: t, cluster: c}).command(1, "because the new binary was not ready within 7s", "--to", broken, "--timeout", "7s")
	host.await(true, ask, "HTTP/1.1 503")
}

// checkConfined gets folders of the machine that the process must not have.
func checkConfined(t *testing.T, pid int, folders ...string) {
	t.Helper()
	dir := fmt.Sprint("/proc/", pid)
	status, err := os.ReadFile(dir + "/status")
	testkit.Must(t, err)
	for _, want := range []string{"Uid:\t65521\t65521\t65521\t65521", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"} {
		if !strings.Contains(string(status), "\n"+want+"\n") {
			t.Errorf("the status lacks %q:\n%s", want, status)
		}
	}
	for _, folder := range folders {
		_, outside := os.Stat(folder)
		if _, inside := os.Stat(dir + "/root" + folder); outside != nil || !errors.Is(inside, os.ErrNotExist) {
			t.Errorf("%s: the machine gives %v, and the process's root gives %v", folder, outside, inside)
		}
	}
	fds, err := os.ReadDir(dir + "/fd")
	testkit.Must(t, err)
	for _, fd := range fds {
		// Go's runtime keeps the files open that have its CPU limit.
		target, _ := os.Readlink(dir + "/fd/" + fd.Name())
		if strings.HasPrefix(target, "/") && target != os.DevNull && !strings.HasPrefix(target, "/sys/fs/cgroup/") {
			t.Errorf("the process has %s open", target)
		}
	}
}

// loadWithoutRefusal opens connections all the time. A killed process may cut those that it has accepted.
func loadWithoutRefusal(t *testing.T, url string) (stop func()) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	for range 4 {
		wg.Go(func() {
			for ; !stopped.Load(); time.Sleep(2 * time.Millisecond) {
				if _, err := harness.Ask(context.Background(), url); errors.Is(err, syscall.ECONNREFUSED) {
					t.Error(err)
					return
				}
			}
		})
	}
	stop = func() {
		stopped.Store(true)
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}
