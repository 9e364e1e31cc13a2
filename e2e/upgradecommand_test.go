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
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/upgrade/upgradetest"
)

// TestUpgradeCommand starts from the newest release, with the default timeouts.
func TestUpgradeCommand(t *testing.T) {
	sideBySide(t, long)
	upgradeFrom(t, "v0.3.0")
}

func TestUpgradeCommandFromV020(t *testing.T) {
	testkit.Gate(t, "e2e-releases")
	sideBySide(t, long)
	upgradeFrom(t, "v0.2.0")
}

// upgradeFrom takes three machines with server and agent, and a plain node, from a release to this build.
// Then one server gets a key, and the machines go to a broken binary and to a good one. No container restarts.
func upgradeFrom(t *testing.T, release string) {
	released := releasedBinary(t, release)
	shared, err := os.ReadFile(released)
	testkit.Must(t, err)
	old, err := os.ReadFile(programs.Holt)
	testkit.Must(t, err)
	good := slices.Concat(old, []byte("the next release"))
	// This server passes an unknown flag to its agent, so its machine never becomes ready.
	broken := bytes.ReplaceAll(old, []byte("--token-file=/dev/stdin"), []byte("--token-fail=/dev/stdin"))
	goodFile := filepath.Join(t.TempDir(), "holt")
	brokenFile := filepath.Join(t.TempDir(), "holt")
	signer := upgradetest.NewSigner(t)
	signer.WriteSigned(t, goodFile, good)
	signer.WriteSigned(t, brokenFile, broken)

	c := releasedCluster(t, release, released, harness.Size{Servers: 3, Agents: 1, Combined: true})
	u := &upgrade{t: t, cluster: c}
	testkit.Must(t, c.NewNamespace(within(t, bound), upgradeNamespace))
	kubectl(t, c, "apply", "-n", upgradeNamespace, "-f", "testdata/upgrade-command.yaml")
	pods, err := c.AwaitPods(within(t, bound), upgradeNamespace, "", 10, nil)
	testkit.Must(t, err)
	stopWriting := u.startWriting()
	u.underLoad(programs.Holt, old)
	checkSameLives(t, c, upgradeNamespace, "", harness.Lives(pods))
	u.checkRights()
	signer.WriteKey(t, c.Local.UpgradeKeyFile("server-2"))
	if release == "v0.2.0" { // it has no console, and its command sends no signatures
		console := openPage(t, c, "operate/console-access.md")
		console.typeLine("holt console --link 2>&1 | grep 'port is closed'")
		console.typeSection("Open or close port 6444", "created", "deleted")
		u.commandOf(released, 1, "server server-1: the binary is refused: server server-2 requires", "--to", goodFile)
	}
	u.command(1, "server-2 requires", "--to", released) // it has no signature yet

	// The release's binary accepts the settings of a machine with a key.
	signedRelease := filepath.Join(t.TempDir(), "holt")
	signer.WriteSigned(t, signedRelease, shared)
	u.command(0, "all checks passed: 4 to upgrade", "--to", signedRelease, "--dry-run")

	// The agent is away for longer than the pods' toleration, and than the fence of the StatefulSet.
	u.command(1, "because the new binary was not ready within 7s", "--to", brokenFile, "--timeout", "7s")
	u.awaitBinary(old)

	stopWritingLikeKubectl := startWritingLikeKubectl(t, c, upgradeNamespace, 200*time.Millisecond)
	u.underLoad(goodFile, good)
	checkWritten(t, c, upgradeNamespace, slices.Concat(stopWriting(), stopWritingLikeKubectl()))
	checkSameLives(t, c, upgradeNamespace, "", harness.Lives(pods))

	testkit.Must(t, c.Local.Kill(within(t, bound), "agent-1"))
	testkit.Must(t, c.Local.Start(within(t, bound), "agent-1"))
	u.command(0, "done: 0 upgraded", "--to", goodFile)
	if now, err := os.ReadFile(released); err != nil || !bytes.Equal(now, shared) {
		t.Errorf("the hosts' shared binary has changed: %v", err)
	}
}

// underLoad upgrades all machines while clients ask the Service and the site.
func (u *upgrade) underLoad(file string, binary []byte) {
	u.t.Helper()
	urls := u.awaitPorts()
	load := harness.StartLoad(20, urls...)
	askAgain := u.openConnections(urls)
	u.command(0, "done: 4 upgraded", "--to", file, "--parallel", "2")
	report := load.Stop()
	u.t.Log(report)
	// A busy machine may outlast the client's timeout, but it refuses no connection.
	if strings.Contains(report.String(), "refused") || len(report.Pods) != 4 {
		u.t.Error("connections did not wait for the next agent")
	}
	askAgain()
	u.awaitBinary(binary)
	u.awaitPorts()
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
	u.commandOf(programs.Holt, exitCode, says, args...)
}

func (u *upgrade) commandOf(holt string, exitCode int, says string, args ...string) {
	u.t.Helper()
	cmd := exec.CommandContext(within(u.t, 5*bound), holt, append([]string{"upgrade", "--kubeconfig", u.cluster.Local.Kubeconfig()}, args...)...)
	out, err := cmd.CombinedOutput()
	u.t.Logf("holt upgrade %s:\n%s", args, out)
	if cmd.ProcessState.ExitCode() != exitCode || !bytes.Contains(out, []byte(says)) {
		u.t.Fatalf("got %v, want the exit code %d and %q", err, exitCode, says)
	}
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
