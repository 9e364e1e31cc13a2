package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	// replacementPods is how many pods testdata/upgrade.yaml makes on two agents.
	replacementPods = 5
	// lateAgent is the host that tries to join.
	lateAgent = "agent-3"
)

// TestReplaceBinaries stops all servers and agents of a release, and starts them again with this build. The pods keep running
// meanwhile, and no object or data is lost. For a release before the newest, that is the only way, because
// holt upgrade and joins are rejected.
func TestReplaceBinaries(t *testing.T) {
	testkit.Gate(t, "e2e-releases")
	eachRelease(t, long, func(t *testing.T, release string) {
		u := startReleased(t, release)
		c := u.cluster
		testkit.Must(t, c.NewNamespace(within(t, bound), upgradeNamespace))
		testkit.Must(t, c.API.Create(within(t, bound), secretsResource, randomSecret(0)))
		kubectl(t, c, "apply", "-n", upgradeNamespace, "-f", "testdata/upgrade.yaml")
		pods := u.checkWorkloads()
		kubectl(t, c, "exec", "-n", upgradeNamespace, "deployment/notes", "--", "/bin/toolbox", "write", "/data/note", release)
		logs := u.awaitLogs(pods, nil)
		objects := u.objects()

		isTooOld := release != newestRelease
		if isTooOld {
			u.checkUpgradeIsRejected()
			u.checkJoinsAreRejected(programs.Holt)
		}
		u.replaceBinaries()
		u.checkWorkloads()
		u.checkLogLinks(pods, u.awaitLogs(pods, logs))
		u.checkNote(release)
		u.checkObjects(objects)
		checkSecrets(t, c, 1)
		checkSameLives(t, c, upgradeNamespace, "", harness.Lives(pods))

		// The new agents stop the pods of the old shims, and start their replacements.
		kubectl(t, c, "delete", "pods", "--all", "-n", upgradeNamespace, "--timeout=90s")
		pods = u.checkWorkloads()
		u.checkLogLinks(pods, u.awaitLogs(pods, nil))
		u.checkNote(release)

		if isTooOld {
			u.checkJoinsAreRejected(releasedBinary(t, release))
		}
		// An agent that was rejected joins once it has the right binary.
		u.install(programs.Holt)
		testkit.Must(t, c.Local.Start(within(t, bound), lateAgent))
		testkit.Must(t, c.AwaitNode(within(t, bound), lateAgent, true))
		_, err := c.AwaitSameState(within(t, bound))
		testkit.Must(t, err)
	})
}

// replacement is a cluster whose hosts start holt through a symbolic link.
type replacement struct {
	upgrade
	link   string
	agents []localcluster.Host // without lateAgent
}

// startReleased starts three servers and two agents of a release. lateAgent stays off.
func startReleased(t *testing.T, release string) *replacement {
	p := programs
	p.Holt = filepath.Join(t.TempDir(), "holt")
	testkit.Must(t, os.Symlink(releasedBinary(t, release), p.Holt))
	size := harness.Size{Servers: 3, Agents: 3, LateAgents: 1}
	// The election timeouts of these releases do not grow under load, so they would keep losing their leader on a busy machine.
	if release == "v0.1.0" || release == "v0.2.0" {
		size.ServerFlags = map[string]string{"heartbeat-timeout": "2s", "election-timeout": "2s"}
	}
	c := ownClusterOf(t, p, size)
	awaitMembers(t, c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")
	return &replacement{upgrade: upgrade{t: t, cluster: c}, link: p.Holt, agents: c.Agents()[:2]}
}

// install chooses the binary for the next start of any host.
func (u *replacement) install(binary string) {
	testkit.Must(u.t, os.Remove(u.link))
	testkit.Must(u.t, os.Symlink(binary, u.link))
}

// replaceBinaries stops the servers first and starts them last, because a leader evicts the pods of an agent that is away.
func (u *replacement) replaceBinaries() {
	t := u.t
	c := u.cluster
	for _, host := range slices.Concat(c.Servers(), u.agents) {
		testkit.Must(t, c.Local.Stop(within(t, bound), host.Name))
	}
	u.install(programs.Holt)
	for _, host := range slices.Concat(u.agents, c.Servers()) {
		testkit.Must(t, c.Local.Start(within(t, bound), host.Name))
	}

	awaitMembers(t, c, bound, "server-1 voter true", "server-2 voter true", "server-3 voter true")
	for _, agent := range u.agents {
		u.awaitNewAgent(agent)
	}
}

// awaitNewAgent waits until the node reports this build's version, and may leave pinned pods running when it is cut off.
func (u *replacement) awaitNewAgent(agent localcluster.Host) {
	version := thisVersion(u.t)
	u.await(agent.Name+" runs "+version, func(ctx context.Context) error {
		var node corev1.Node
		if err := u.cluster.API.Get(ctx, harness.NodesKind, "", agent.Name, &node); err != nil {
			return err
		}
		if running := node.Status.NodeInfo.ContainerRuntimeVersion; running != "holt://"+version {
			return fmt.Errorf("it runs %s", running)
		}
		if node.Annotations[fencingAgreed] == "" {
			return fmt.Errorf("it lacks the annotation %s", fencingAgreed)
		}
		return nil
	})
}

func (u *replacement) checkNote(want string) {
	u.t.Helper()
	note := kubectl(u.t, u.cluster, "exec", "-n", upgradeNamespace, "deployment/notes", "--", "/bin/toolbox", "cat", "/data/note")
	if strings.TrimSpace(note) != want {
		u.t.Errorf("the volume has the note %q, want %q", note, want)
	}
}

// objects returns the kind, name and UID of each stored object of the cluster.
func (u *replacement) objects() []string {
	resources := strings.Fields(kubectl(u.t, u.cluster, "api-resources", "--verbs=list,create", "-o", "name"))
	const format = `jsonpath={range .items[*]}{.kind}:{.metadata.namespace}/{.metadata.name}:{.metadata.uid} {end}`
	objects := strings.Fields(kubectl(u.t, u.cluster, "get", strings.Join(resources, ","), "-A", "-o", format))
	if len(objects) < replacementPods {
		u.t.Fatalf("the cluster lists only these objects: %q", objects)
	}
	return objects
}

func (u *replacement) checkObjects(before []string) {
	u.t.Helper()
	after := u.objects()
	for _, object := range before {
		if !slices.Contains(after, object) {
			u.t.Errorf("the object %s is lost", object)
		}
	}
}

// checkWorkloads checks on each agent that exec works, and that the Service answers by name and by node port.
// It returns all pods.
func (u *replacement) checkWorkloads() []corev1.Pod {
	t := u.t
	c := u.cluster
	t.Helper()
	pods, err := c.AwaitPods(within(t, bound), upgradeNamespace, "", replacementPods, nil)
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
	for _, agent := range u.agents {
		_, err := harness.AwaitAnswers(within(t, bound), nodeURL(agent, port), 2)
		testkit.Must(t, err)
	}
	return pods
}

// awaitLogs waits until the log of each pod of the DaemonSet has grown beyond its earlier text. It returns the logs by pod.
func (u *replacement) awaitLogs(pods []corev1.Pod, earlier map[string]string) map[string]string {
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
func (u *replacement) checkLogLinks(pods []corev1.Pod, logs map[string]string) {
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
