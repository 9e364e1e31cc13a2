package e2e

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/upgrade/upgradetest"
)

// TestUpgradeCommand takes three machines with server and agent, and a plain node, from the newest release to this build, with the
// default timeouts. Then one server gets a key, and the machines go to a broken binary and back to the release. No container
// restarts, no app wakes, the fence stays as it is, and no request fails.
func TestUpgradeCommand(t *testing.T) {
	sideBySide(t, long)
	released := releasedBinary(t, newestRelease)
	shared, err := os.ReadFile(released)
	testkit.Must(t, err)
	current, err := os.ReadFile(programs.Holt)
	testkit.Must(t, err)
	// The suffix tells a downgraded host from one that has fallen back to the binary that all hosts share.
	previous := slices.Concat(shared, []byte("a copy of the release"))
	// This server passes an unknown flag to its agent, so its machine never becomes ready.
	broken := bytes.ReplaceAll(current, []byte("--token-file=/dev/stdin"), []byte("--token-fail=/dev/stdin"))
	previousFile := filepath.Join(t.TempDir(), "holt")
	brokenFile := filepath.Join(t.TempDir(), "holt")
	signer := upgradetest.NewSigner(t)
	signer.WriteSigned(t, previousFile, previous)
	signer.WriteSigned(t, brokenFile, broken)

	p := programs
	p.Holt = released
	c := ownClusterOf(t, p, harness.Size{Servers: 3, Agents: 1, Combined: true, ServerFlags: map[string]string{"backup-to": t.TempDir()}})
	u := &upgrade{t: t, cluster: c}
	alerts := u.startAlerts(released)
	sleeperURL := u.createSleeper()
	testkit.Must(t, c.NewNamespace(within(t, bound), upgradeNamespace))
	kubectl(t, c, "apply", "-n", upgradeNamespace, "-f", "testdata/upgrade-command.yaml")
	checkProject := u.startProject(released)
	pods, err := c.AwaitPods(within(t, bound), upgradeNamespace, "", 10, nil)
	testkit.Must(t, err)
	stopWatching := u.watchSleepAndFence()
	stopWriting := u.startWriting()
	stopWritingLikeKubectl := startWritingLikeKubectl(t, c, upgradeNamespace, 200*time.Millisecond)

	u.underLoad(current, func() {
		u.upgradeWithPause(func(upgraded []string) {
			u.checkMixedVersions(upgraded, func() {
				alerts.checkDelivery(programs.Holt)
				u.backUpNote(released, "saved-beside-the-release")
			})
		})
	})
	u.awaitEndOfRestarts()
	u.backUpNote(programs.Holt, "saved-by-this-build")
	alerts.checkDelivery(programs.Holt)
	checkProject()
	checkSameLives(t, c, upgradeNamespace, "", harness.Lives(pods))
	u.checkRights()
	signer.WriteKey(t, c.Local.UpgradeKeyFile("server-2"))
	u.command(1, "server-2 requires", "--to", released) // it has no signature

	// The agent is away for longer than the pods' toleration, and than the fence of the StatefulSet.
	u.command(1, "because the new binary was not ready within 7s", "--to", brokenFile, "--timeout", "7s", "--skip-node", "agent-1")
	u.awaitBinary(current)

	projectPods, err := c.AwaitPods(within(t, bound), upgradeProject, "", 2, nil)
	testkit.Must(t, err)
	alerts.awaitProblem()
	u.underLoad(previous, func() {
		u.command(0, "done: 4 upgraded", "--to", previousFile)
	})
	checkWritten(t, c, upgradeNamespace, slices.Concat(stopWriting(), stopWritingLikeKubectl()))
	u.checkRestoredNote(released, "saved-by-this-build")
	alerts.checkDelivery(released)
	alerts.checkProblemIsRemembered()
	checkSameLives(t, c, upgradeNamespace, "", harness.Lives(pods))
	checkSameLives(t, c, upgradeProject, "", harness.Lives(projectPods))
	stopWatching()
	_, err = harness.AwaitAnswers(within(t, bound), sleeperURL, 1)
	testkit.Must(t, err)

	testkit.Must(t, c.Local.Kill(within(t, bound), "agent-1"))
	testkit.Must(t, c.Local.Start(within(t, bound), "agent-1"))
	u.command(0, "done: 0 upgraded", "--to", previousFile)
	if now, err := os.ReadFile(released); err != nil || !bytes.Equal(now, shared) {
		t.Errorf("the hosts' shared binary has changed: %v", err)
	}
}

// awaitEndOfRestarts ends well before the 90 s after which the leader would remove the announcements.
func (u *upgrade) awaitEndOfRestarts() {
	u.t.Helper()
	testkit.Must(u.t, harness.Await(within(u.t, time.Minute), "no node announces a restart", func(context.Context) error {
		if strings.Contains(kubectl(u.t, u.cluster, "get", "nodes", "-o", "jsonpath={.items[*].metadata.annotations}"), fence.RestartAnnotation) {
			return errors.New("one still does")
		}
		return nil
	}))
}

// underLoad calls install, which takes all machines to the binary, while clients ask the Service and the site.
func (u *upgrade) underLoad(binary []byte, install func()) {
	u.t.Helper()
	urls := u.awaitPorts()
	// Connections wait while an agent restarts, which takes long on a busy machine.
	load := harness.StartLoadWithTimeout(20, bound, urls...)
	askAgain := u.openConnections(urls)
	install()
	report := load.Stop()
	u.t.Log(report)
	if report.Failed > 0 || len(report.Pods) != 4 {
		u.t.Error("want an answer to every request, and answers from four pods")
	}
	askAgain()
	u.awaitBinary(binary)
	u.awaitPorts()
}

// upgradeWithPause upgrades all machines to this build. It suspends the command once that has restarted two servers, and calls
// meanwhile with their names. The second one may not be ready yet.
func (u *upgrade) upgradeWithPause(meanwhile func(upgraded []string)) {
	t := u.t
	cmd := u.newCommand("--to", programs.Holt)
	output, err := cmd.StdoutPipe()
	testkit.Must(t, err)
	cmd.Stderr = cmd.Stdout
	testkit.Must(t, cmd.Start())

	restarting := regexp.MustCompile(`^server (\S+): restarting$`)
	var upgraded []string
	var last string
	for lines := bufio.NewScanner(output); lines.Scan(); {
		last = lines.Text()
		t.Log("holt upgrade:", last)
		match := restarting.FindStringSubmatch(last)
		if match == nil {
			continue
		}
		upgraded = append(upgraded, match[1])
		if len(upgraded) == 2 {
			testkit.Must(t, cmd.Process.Signal(syscall.SIGSTOP))
			meanwhile(upgraded)
			testkit.Must(t, cmd.Process.Signal(syscall.SIGCONT))
		}
	}
	testkit.Must(t, cmd.Wait())
	if len(upgraded) != 3 || last != "done: 4 upgraded" {
		t.Fatalf("holt upgrade restarted the servers %q, and its last line is %q", upgraded, last)
	}
}

// openConnections asks over one connection to each node port, and returns a function that asks over these again.
func (u *upgrade) openConnections(urls []string) (askAgain func()) {
	var conns []net.Conn
	for _, url := range urls {
		if addr := strings.Trim(strings.TrimPrefix(url, "http:"), "/"); !strings.HasSuffix(addr, ":80") {
			conn, err := net.DialTimeout("tcp", addr, bound)
			testkit.Must(u.t, err)
			u.t.Cleanup(func() { _ = conn.Close() })
			conns = append(conns, conn)
		}
	}
	ask := func() {
		for _, conn := range conns {
			testkit.Must(u.t, conn.SetDeadline(time.Now().Add(bound)))
			_, writeErr := io.WriteString(conn, "HEAD / HTTP/1.1\r\nHost: web\r\n\r\n")
			if _, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
				u.t.Errorf("the connection to %s is broken: %v", conn.RemoteAddr(), errors.Join(writeErr, err))
			}
		}
	}
	ask()
	return ask
}

// command runs holt upgrade.
func (u *upgrade) command(exitCode int, says string, args ...string) {
	u.t.Helper()
	cmd := u.newCommand(args...)
	out, err := cmd.CombinedOutput()
	u.t.Logf("holt upgrade %s:\n%s", args, out)
	if cmd.ProcessState.ExitCode() != exitCode || !bytes.Contains(out, []byte(says)) {
		u.t.Fatalf("got %v, want the exit code %d and %q", err, exitCode, says)
	}
}

func (u *upgrade) newCommand(args ...string) *exec.Cmd {
	args = append([]string{"upgrade", "--kubeconfig", u.cluster.Local.Kubeconfig()}, args...)
	return exec.CommandContext(within(u.t, 5*bound), programs.Holt, args...)
}

func (u *upgrade) checkRights() {
	kubectl(u.t, u.cluster, "create", "clusterrolebinding", "ada", "--clusterrole=cluster-admin", "--user=ada")
	for _, path := range []string{"/holt/v1/upgrade/nodes/agent-1", "/api/v1/nodes/agent-1/proxy/holt/v1/upgrade"} {
		u.await("a role does not open "+path, func(ctx context.Context) error {
			if out, err := u.cluster.Kubectl(ctx, "--as=ada", "get", "--raw", path); err == nil || !strings.Contains(out+err.Error(), "administrator") {
				return fmt.Errorf("got %s, %v", out, err)
			}
			return nil
		})
	}
}

// awaitBinary waits until all servers and agents run the binary.
func (u *upgrade) awaitBinary(binary []byte) {
	u.t.Helper()
	sum := fmt.Sprintf("%x", sha256.Sum256(binary))
	members := []string{"nodes/agent-1"}
	for _, h := range u.cluster.Servers() {
		members = append(members, "servers/"+h.Name, "nodes/"+h.Name)
	}
	for _, member := range members {
		u.await(member+" runs "+sum, func(ctx context.Context) error {
			var s struct{ Running string }
			err := u.cluster.API.Do(ctx, client.Request{Method: http.MethodGet, Path: "/holt/v1/upgrade/" + member}, &s)
			if err == nil && s.Running != sum {
				err = fmt.Errorf("it runs %s", s.Running)
			}
			return err
		})
	}
}

// awaitPorts returns the URLs of the node port and of the site on every node, once they answer.
func (u *upgrade) awaitPorts() (urls []string) {
	u.t.Helper()
	port, err := u.cluster.NodePort(within(u.t, bound), upgradeNamespace, "web")
	testkit.Must(u.t, err)
	for _, h := range slices.Concat(u.cluster.Servers(), u.cluster.Agents()) {
		urls = append(urls, nodeURL(h, port), nodeURL(h, 80))
	}
	for _, url := range urls {
		_, err := harness.AwaitAnswers(within(u.t, bound), url, 1)
		testkit.Must(u.t, err)
	}
	return urls
}
