package e2e

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	// agentsEnv is the number of agents of TestManyAgents. The test is skipped without it.
	agentsEnv = "HOLT_AGENTS"
	// agentsForEnv says how long no node may be lost, by default 10m.
	agentsForEnv = "HOLT_AGENTS_FOR"
)

// podsAtOnce is how many nodes start their pods together. All hosts share the processors of one machine.
const podsAtOnce = 4

const podOnNode = `---
apiVersion: v1
kind: Pod
metadata: {name: web-%s, labels: {app: web}}
spec:
  nodeName: %[1]s
  containers:
  - {name: web, image: "holt.local/whoami:1"}
  - {name: client, image: "holt.local/toolbox:1", args: [sleep]}
`

// TestManyAgents runs real agents: all get Ready, their pods talk, no node is falsely lost, and a killed host is noticed.
func TestManyAgents(t *testing.T) {
	testkit.Gate(t, "e2e-agents")
	alone(t)
	agents, err := strconv.Atoi(os.Getenv(agentsEnv))
	if err != nil || agents < 2 {
		t.Fatalf("%s must be a number from 2 on", agentsEnv)
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv(agentsForEnv), "10m"))
	testkit.Must(t, err)
	size := harness.Size{Servers: 3, Agents: agents}
	patience := bound + time.Duration(agents)*5*time.Second
	testkit.Must(t, kernel.CheckNeighbours((size.Servers+agents)*(size.Servers+agents)))
	began := time.Now()
	size.Timeout = patience
	c := ownCluster(t, size)
	t.Logf("%d agents are Ready after %s", agents, time.Since(began).Round(time.Second))
	victim := c.Agents()[agents/2].Name
	lost := watchLostNodes(t, c)

	testkit.Must(t, c.NewNamespace(within(t, bound), "net"))
	n := networkNode{cluster: c}
	var pods []corev1.Pod
	for hosts := range slices.Chunk(c.Agents(), podsAtOnce) {
		manifest := ""
		for _, h := range hosts {
			manifest += fmt.Sprintf(podOnNode, h.Name)
		}
		n.apply(t, "%s", manifest)
		pods, err = c.AwaitPods(within(t, patience), "net", "app=web", len(pods)+len(hosts), nil)
		testkit.Must(t, err)
	}
	talk := func(pods []corev1.Pod) {
		t.Helper()
		for i, from := range pods {
			to := net.JoinHostPort(pods[(i+1)%len(pods)].Status.PodIP, "8080")
			n.awaitOutput(t, "client="+from.Status.PodIP+" ", "exec", "-n", "net", from.Name, "-c", "client", "--", "toolbox", "wget", "http://"+to)
		}
	}
	talk(pods)
	t.Logf("each node's pod has reached the next node's pod after %s", time.Since(began).Round(time.Second))

	for len(lost) > 0 {
		t.Errorf("node %s was falsely lost while the pods started", <-lost)
	}
	select {
	case node := <-lost:
		t.Fatalf("node %s is falsely lost", node)
	case <-time.After(length):
		t.Logf("no node is lost in %s", length)
	}

	testkit.Must(t, c.Local.Kill(within(t, bound), victim))
	killed := time.Now()
	testkit.Must(t, c.AwaitNode(within(t, bound), victim, false))
	t.Logf("the killed host is noticed after %s", time.Since(killed).Round(time.Millisecond))
	talk(slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == victim }))
	if len(lost) == 0 {
		t.Error("the watch has missed the loss of the killed host")
	}
	for len(lost) > 0 {
		if node := <-lost; node != victim {
			t.Errorf("node %s is falsely lost", node)
		}
	}
}

// watchLostNodes yields the name of a Node for each of its changes in which it is not Ready, until the test ends.
func watchLostNodes(t *testing.T, c *harness.Cluster) <-chan string {
	lost := make(chan string, 1<<12)
	nodes := client.NewCache[corev1.Node](c.API, harness.NodesKind, "", func() {}, slog.New(slog.DiscardHandler))
	nodes.Observe(func(_, now *corev1.Node) {
		if now != nil && !podrules.NodeReady(now) && len(lost) < cap(lost) {
			lost <- now.Name
		}
	})
	go nodes.Run(t.Context())
	if !client.AwaitAll(within(t, bound), nodes.Synced()) {
		t.Fatal("the Nodes are not listed")
	}
	return lost
}
