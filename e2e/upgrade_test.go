package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	upgradeNamespace = "upgrade"
	// upgradePods is how many pods testdata/upgrade.yaml makes on two agents.
	upgradePods = 4
)

// TestUpgrade replaces release v0.1.0 by this build, server by server and agent by agent, while clients write.
func TestUpgrade(t *testing.T) {
	testkit.Gate(t, "e2e-releases")
	sideBySide(t, long)
	u := startReleased(t, "v0.1.0", usual)
	c := u.cluster
	testkit.Must(t, c.NewNamespace(within(t, bound), upgradeNamespace))
	kubectl(t, c, "apply", "-n", upgradeNamespace, "-f", "testdata/upgrade.yaml")
	pods := u.checkWorkloads()
	lives := harness.Lives(pods)
	logs := u.awaitLogs(pods, nil)
	ids := u.memberIDs(0)
	stopWriting := u.startWriting()

	u.command(1, "run install.sh", "--to", programs.Holt, "--dry-run")
	u.install(programs.Holt)
	u.restart("server-3")
	u.memberIDs(1)
	u.checkForwarding("server-3", "server-1") // from new to old
	u.checkForwarding("server-1", "server-3") // from old to new
	u.restart("server-2")
	u.transfer("server-2", "server-1") // the last old server stops as the leader
	u.restart("server-1")
	if after := u.memberIDs(3); after != ids {
		t.Errorf("the servers did not keep their data folders: they were %s and are %s", ids, after)
	}
	u.checkWorkloads()
	u.command(1, "cannot be upgraded remotely, which release v0.1.0", "--to", programs.Holt)
	for _, agent := range c.Agents() {
		u.restart(agent.Name)
		u.checkWorkloads()
	}

	acked := stopWriting()
	t.Logf("%d writes", len(acked))
	checkWritten(t, c, upgradeNamespace, acked)
	checkSameLives(t, c, upgradeNamespace, "", lives)
	u.checkLogLinks(pods, u.awaitLogs(pods, logs))

	if out := kubectl(t, c, "get", "crd", "-o", "name"); out != "" {
		t.Errorf("the upgrade has added definitions, so the servers cannot go back: %s", out)
	}

	// The new agents stop the pods of the old shims, and start their replacements.
	kubectl(t, c, "delete", "pods", "--all", "-n", upgradeNamespace, "--timeout=90s")
	pods = u.checkWorkloads()
	logs = u.awaitLogs(pods, nil)
	u.checkLogLinks(pods, logs)

	// After a rollback, the release's agent finds the logs of the new pods.
	u.install(releasedBinary(t, "v0.1.0"))
	testkit.Must(t, c.Local.Stop(within(t, bound), "agent-1"))
	testkit.Must(t, c.Local.Start(within(t, bound), "agent-1"))
	u.awaitLogs(pods, logs)
	_, err := c.AwaitSameState(within(t, bound))
	testkit.Must(t, err)
}

// upgrade is a cluster whose hosts start holt through a symbolic link.
type upgrade struct {
	t       *testing.T
	cluster *harness.Cluster
	link    string

	mu    sync.Mutex
	acked []string // guarded by mu
}

// startReleased starts a cluster of a release, with three servers.
func startReleased(t *testing.T, release string, size harness.Size) *upgrade {
	u := &upgrade{t: t, link: filepath.Join(t.TempDir(), "holt")}
	u.install(releasedBinary(t, release))
	u.cluster = releasedCluster(t, release, u.link, size)
	awaitMembers(t, u.cluster, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")
	return u
}

// releasedCluster starts a cluster of a release's binary.
func releasedCluster(t *testing.T, release, binary string, size harness.Size) *harness.Cluster {
	t.Helper()
	p := programs
	p.Holt = binary
	// The election timeouts of these releases do not grow under load, so the manual advises raising them before an upgrade.
	if release == "v0.1.0" || release == "v0.2.0" {
		size.ServerFlags = map[string]string{"heartbeat-timeout": "2s", "election-timeout": "2s"}
	}
	return ownClusterOf(t, p, size)
}

// releasedBinary returns the absolute path of a release's binary.
func releasedBinary(t *testing.T, release string) string {
	t.Helper()
	file, err := filepath.Abs("../bin/holt-" + release)
	testkit.Must(t, err)
	if _, err := os.Stat(file); err != nil {
		t.Fatalf("this test needs release %[1]s; build it with make bin/holt-%[1]s: %[2]v", release, err)
	}
	return file
}

// install chooses the binary for the next start of any host.
func (u *upgrade) install(binary string) {
	testkit.Must(u.t, os.RemoveAll(u.link))
	testkit.Must(u.t, os.Symlink(binary, u.link))
}

func (u *upgrade) await(what string, probe func(context.Context) error) {
	u.t.Helper()
	testkit.Must(u.t, harness.Await(within(u.t, bound), what, probe))
}

// restart restarts a host's process. Writes succeed while it is down, and a server has caught up afterwards.
func (u *upgrade) restart(host string) {
	u.t.Helper()
	testkit.Must(u.t, u.cluster.Local.Stop(within(u.t, bound), host))
	u.awaitWrites()
	testkit.Must(u.t, u.cluster.Local.Start(within(u.t, bound), host))
	if server := u.cluster.At(host); server != nil {
		u.await(host+" serves a linearizable read", func(ctx context.Context) error {
			return server.Get(ctx, harness.Namespaces, "", upgradeNamespace, &corev1.Namespace{})
		})
	}
}

// startWriting creates ConfigMaps until stop is called. A failed write fails the test. Unlike harness.Writer it gives a
// write time to wait for an election, and leaves processor time to the cluster.
func (u *upgrade) startWriting() (stop func() (acked []string)) {
	writing, cancel := context.WithCancel(u.t.Context())
	var wg sync.WaitGroup
	u.t.Cleanup(wg.Wait)
	for writer := range 3 {
		wg.Go(func() {
			for i := 0; writing.Err() == nil; i++ {
				if err := u.write(fmt.Sprintf("written-%d-%d", writer, i)); err != nil {
					u.t.Errorf("a write failed: %v", err)
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return func() []string {
		cancel()
		wg.Wait()
		return u.written()
	}
}

func (u *upgrade) write(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), bound)
	defer cancel()
	err := u.cluster.API.Create(ctx, harness.ConfigMaps, &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: upgradeNamespace, Name: name}, Data: map[string]string{"written": name}})
	if err == nil {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.acked = append(u.acked, name)
	}
	return err
}

func (u *upgrade) written() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.acked
}

func (u *upgrade) awaitWrites() {
	u.t.Helper()
	want := len(u.written()) + 10
	u.await("writes go on", func(context.Context) error {
		if n := len(u.written()); n < want {
			return fmt.Errorf("%d of %d are acknowledged", n, want)
		}
		return nil
	})
}

// memberIDs waits until all servers are alive and the given number of them reports capabilities. It returns the servers'
// IDs, which change with a new data folder.
func (u *upgrade) memberIDs(upgraded int) (ids string) {
	u.t.Helper()
	u.await(fmt.Sprintf("%d servers report capabilities", upgraded), func(ctx context.Context) error {
		var l struct {
			Members []struct {
				ID           string
				Alive        bool
				Capabilities struct{ Resources []string }
			}
		}
		if err := u.cluster.At("server-3").Do(ctx, client.Request{Method: http.MethodGet, Path: "/holt/v1/members"}, &l); err != nil {
			return err
		}
		ids = ""
		reporting := 0
		for _, m := range l.Members {
			if !m.Alive {
				return fmt.Errorf("%s is not alive", m.ID)
			}
			ids += m.ID + " "
			reporting += min(1, len(m.Capabilities.Resources))
		}
		if reporting != upgraded {
			return fmt.Errorf("%d do", reporting)
		}
		return nil
	})
	return ids
}

// transfer asks the server via to make leader the leader.
func (u *upgrade) transfer(via, leader string) {
	u.t.Helper()
	u.makeLeader(via, leader)
	u.awaitWrites()
}

func (u *upgrade) makeLeader(via, leader string) {
	u.t.Helper()
	u.await(leader+" leads", func(ctx context.Context) error {
		var done struct{ Leader string }
		err := u.cluster.At(via).Do(ctx, client.Request{Method: http.MethodPost, Path: "/holt/v1/members/transfer",
			Body: map[string]string{"to": leader}}, &done)
		if err == nil && done.Leader != leader {
			err = fmt.Errorf("%q leads", done.Leader)
		}
		return err
	})
}

// checkForwarding sends each kind of administrative request through a follower to the leader.
func (u *upgrade) checkForwarding(follower, leader string) {
	u.t.Helper()
	u.transfer(follower, leader)
	for _, c := range []struct {
		request client.Request
		want    func(error) bool
	}{
		{client.Request{Method: http.MethodPost, Path: "/holt/v1/keys"}, func(err error) bool { return err == nil }},
		{client.Request{Method: http.MethodDelete, Path: "/holt/v1/members/nobody"}, apierrors.IsNotFound},
		// Only the leader looks into a backup. A valid one would undo the test's writes.
		{client.Request{Method: http.MethodPost, Path: "/holt/v1/snapshot/restore", Body: make([]byte, 100)}, apierrors.IsInvalid},
	} {
		u.await(leader+" answers "+c.request.Path+" through "+follower, func(ctx context.Context) error {
			if err := u.cluster.At(follower).Do(ctx, c.request, nil); !c.want(err) {
				return fmt.Errorf("the answer is: %v", err)
			}
			return nil
		})
	}
}

// checkWorkloads checks on each agent that exec works, and that the Service answers by name and by node port.
// It returns all pods.
func (u *upgrade) checkWorkloads() []corev1.Pod {
	t := u.t
	c := u.cluster
	t.Helper()
	pods, err := c.AwaitPods(within(t, bound), upgradeNamespace, "", upgradePods, nil)
	testkit.Must(t, err)
	for _, pod := range pods {
		if pod.Labels["app"] != "shell" {
			continue
		}
		u.await("a pod on "+pod.Spec.NodeName+" reaches the Service", func(ctx context.Context) error {
			out, err := c.Kubectl(ctx, "exec", "-n", upgradeNamespace, pod.Name, "--", "/bin/toolbox", "wget", "http://web")
			if err == nil && !strings.Contains(out, "pod=web-") {
				err = fmt.Errorf("the answer is %q", out)
			}
			return err
		})
	}
	port, err := c.NodePort(within(t, bound), upgradeNamespace, "web")
	testkit.Must(t, err)
	for _, agent := range c.Agents() {
		_, err := harness.AwaitAnswers(within(t, bound), nodeURL(agent, port), 2)
		testkit.Must(t, err)
	}
	return pods
}

// awaitLogs waits until the log of each pod of the DaemonSet has grown beyond its earlier text. It returns the logs by pod.
func (u *upgrade) awaitLogs(pods []corev1.Pod, earlier map[string]string) map[string]string {
	u.t.Helper()
	logs := map[string]string{}
	for _, pod := range pods {
		if pod.Labels["app"] != "shell" {
			continue
		}
		var first string
		u.await("the log of "+pod.Name+" grows", func(ctx context.Context) error {
			log, err := u.cluster.Kubectl(ctx, "logs", "-n", upgradeNamespace, pod.Name)
			if err != nil {
				return err
			}
			first = cmp.Or(first, log)
			if log == first || !strings.HasPrefix(log, earlier[pod.Name]) {
				return fmt.Errorf("it was %q and is %q", earlier[pod.Name], log)
			}
			logs[pod.Name] = log
			return nil
		})
	}
	return logs
}

// checkLogLinks checks that collectors find the logs, and no logs of earlier pods.
func (u *upgrade) checkLogLinks(pods []corev1.Pod, logs map[string]string) {
	u.t.Helper()
	for _, pod := range pods {
		line, _, found := strings.Cut(logs[pod.Name], "\n")
		if !found {
			continue
		}
		pattern := "log/containers/shell-*_" + upgradeNamespace + "_shell-" + strings.Repeat("[0-9a-f]", 64) + ".log"
		links, _ := filepath.Glob(filepath.Join(u.cluster.Local.DataDir(pod.Spec.NodeName), pattern))
		if len(links) != 1 {
			u.t.Fatalf("%s has the links %q", pod.Name, links)
		}
		if text, err := os.ReadFile(links[0]); !strings.Contains(string(text), " stdout F "+line) {
			u.t.Errorf("%s lacks the line %q: %v", links[0], line, err)
		}
	}
}
