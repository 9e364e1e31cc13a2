package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// sentPerSecond is the rate of each of two loads, over new and over kept-alive connections. A busy machine sends less.
// Below leastRate, requests have been stalled, unless the machine is too busy for any load.
const (
	sentPerSecond = 500
	leastRate     = 100
)

// TestRollingUpdateLosesNoRequest updates and rolls back a Deployment while the machine sends through the node port of
// every node, and a pod through the Service's name.
func TestRollingUpdateLosesNoRequest(t *testing.T) {
	alone(t)
	c := sharedCluster(t)
	const namespace = "rolling"
	port := whoamiIn(t, c, namespace, 3)
	removeNamespace(t, c, namespace)
	urls := awaitNodePorts(t, c, port)
	kubectl(t, c, "run", "load", "-n", namespace, "--image=holt.local/toolbox:1", "--",
		"wget", "-n", "1000000", "-interval", "10ms", "http://whoami")
	// A third load shows what the machine manages meanwhile. Its pod stays, and no proxy is in between.
	kubectl(t, c, "run", "steady", "-n", namespace, "--image=holt.local/whoami:1",
		fmt.Sprintf(`--overrides={"spec":{"hostNetwork":true,"nodeName":%q}}`, c.Agents()[0].Name))
	kubectl(t, c, "wait", "-n", namespace, "pod/load", "pod/steady", "--for=condition=Ready", "--timeout=60s")
	_, err := harness.AwaitAnswers(within(t, bound), nodeURL(c.Agents()[0], 8080), 1)
	testkit.Must(t, err)
	stopSteady := sync.OnceValue(harness.StartLoad(sentPerSecond, nodeURL(c.Agents()[0], 8080)).Stop)
	defer stopSteady()

	reports := loseNoRequest(t, urls, func() {
		kubectl(t, c, "set", "image", "-n", namespace, "deployment/whoami", "whoami=holt.local/whoami:2")
		awaitRollout(t, c, namespace)
		kubectl(t, c, "rollout", "undo", "-n", namespace, "deployment/whoami")
		awaitRollout(t, c, namespace)
	})
	steady := stopSteady()
	t.Log("the steady pod:", steady)
	for _, report := range reports {
		if report.Rate < leastRate && steady.Rate > 0.9*sentPerSecond {
			t.Errorf("requests were stalled: %.0f were sent in a second, and %.0f to the steady pod", report.Rate, steady.Rate)
		}
		if report.Versions["1"] == 0 || report.Versions["2"] == 0 {
			t.Errorf("not both versions have answered: %v", report.Versions)
		}
	}
	fromPod := kubectl(t, c, "logs", "-n", namespace, "load")
	checkPodLoad(t, fromPod)
}

// TestDrainLosesNoRequest moves a Deployment off a node, while the machine sends through the node port of every node.
// An app with one replica is drained too, and is then updated with Recreate. Finally, the test kills that node's agent under load.
func TestDrainLosesNoRequest(t *testing.T) {
	alone(t)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 2})
	const namespace = "drained"
	urls := awaitNodePorts(t, c, whoamiIn(t, c, namespace, 3))
	kubectl(t, c, "create", "pdb", "-n", namespace, "whoami", "--selector=app=whoami", "--min-available=1")
	const single = "single"
	singleURL := nodeURL(c.Agents()[0], whoamiIn(t, c, single, 1))
	pods, err := c.AwaitPods(within(t, bound), single, "app=whoami", 1, nil)
	testkit.Must(t, err)
	_, err = harness.AwaitAnswers(within(t, bound), singleURL, 1)
	testkit.Must(t, err)
	node := pods[0].Spec.NodeName
	singleLoad := harness.StartLoad(sentPerSecond/10, singleURL)
	loseNoRequest(t, urls, func() {
		kubectl(t, c, "drain", node, "--timeout=90s")
		_, err := c.AwaitPods(within(t, bound), namespace, "app=whoami", 3, func(p *corev1.Pod) bool { return p.Spec.NodeName != node })
		testkit.Must(t, err)
	})
	kubectl(t, c, "patch", "-n", single, "deployment/whoami", "--type=merge", "-p", `{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}`)
	kubectl(t, c, "set", "image", "-n", single, "deployment/whoami", "whoami=holt.local/whoami:2")
	kubectl(t, c, "rollout", "status", "-n", single, "deployment/whoami", "--timeout=60s")
	if report := singleLoad.Stop(); report.Failed > 0 || report.Sent == 0 {
		t.Errorf("the app with one replica: %s", report)
	}
	machine, err := c.Gateway()
	testkit.Must(t, err)
	for _, url := range urls {
		testkit.Must(t, harness.Await(within(t, bound), "the pods see the client's address through "+url, func(ctx context.Context) error {
			a, err := harness.Ask(ctx, url)
			if err == nil && a.Client != machine.String() {
				err = fmt.Errorf("they see %s", a.Client)
			}
			return err
		}))
	}
	metrics := kubectl(t, c, "get", "--raw", "/api/v1/nodes/"+node+"/proxy/metrics")
	if series := `holt_proxy_connections_total{namespace="drained",service="whoami"}`; !strings.Contains(metrics, series) {
		t.Errorf("the agent's metrics lack %s", series)
	}

	drained := slices.IndexFunc(c.Agents(), func(h localcluster.Host) bool { return h.Name == node })
	cut := harness.StartKeptAliveLoad(sentPerSecond/5, urls[drained])
	defer cut.Stop()
	loseNoRequest(t, []string{urls[1-drained]}, func() {
		testkit.Must(t, c.Local.KillProcess(within(t, bound), node))
		restart := time.Now()
		testkit.Must(t, c.Local.Start(within(t, bound), node))
		_, err := harness.AwaitAnswers(within(t, bound), urls[drained], 1)
		testkit.Must(t, err)
		t.Log("the node port answers after", time.Since(restart))
	})
}

// awaitNodePorts returns the URLs of a node port, once three pods answer at each.
func awaitNodePorts(t *testing.T, c *harness.Cluster, port int32) (urls []string) {
	t.Helper()
	for _, agent := range c.Agents() {
		urls = append(urls, nodeURL(agent, port))
		_, err := harness.AwaitAnswers(within(t, bound), nodeURL(agent, port), 3)
		testkit.Must(t, err)
	}
	return urls
}

// loseNoRequest makes a change under both loads.
func loseNoRequest(t *testing.T, urls []string, change func()) (reports []harness.Report) {
	t.Helper()
	loads := map[string]*harness.Load{
		"new": harness.StartLoad(sentPerSecond, urls...), "kept-alive": harness.StartKeptAliveLoad(sentPerSecond, urls...),
	}
	defer func() {
		for kind, load := range loads {
			report := load.Stop()
			t.Logf("%s connections: %s", kind, report)
			if report.Failed > 0 || report.Sent == 0 {
				t.Errorf("%s connections: %d of %d requests failed", kind, report.Failed, report.Sent)
			}
			reports = append(reports, report)
		}
	}()
	change()
	return reports
}

// awaitRollout waits until the new pods are ready and the last old one has gone, so that its end is under load too.
func awaitRollout(t *testing.T, c *harness.Cluster, namespace string) {
	t.Helper()
	kubectl(t, c, "rollout", "status", "-n", namespace, "deployment/whoami", "--timeout=90s")
	testkit.Must(t, harness.Await(within(t, bound), "the old pods have gone", func(ctx context.Context) error {
		list, err := harness.List[corev1.PodList](ctx, c.API, harness.PodsKind, namespace, "app=whoami")
		if err == nil && len(list.Items) != 3 {
			err = fmt.Errorf("there are %v", harness.Describe(list.Items))
		}
		return err
	}))
}

// checkPodLoad reads what toolbox wget printed.
func checkPodLoad(t *testing.T, log string) {
	t.Helper()
	answers := map[string]int{}
	for line := range strings.Lines(log) {
		_, version, ok := strings.Cut(strings.TrimSpace(line), " version=")
		if !ok {
			t.Errorf("a request from the pod failed: %s", line)
			continue
		}
		answers[version]++
	}
	t.Log("from the pod: answers by version", answers)
	for version := range 2 {
		if answers[strconv.Itoa(version+1)] == 0 {
			t.Errorf("no answer of version %d reached the pod", version+1)
		}
	}
}
