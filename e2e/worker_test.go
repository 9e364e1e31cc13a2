package e2e

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestLossOfAWorker takes the power of a node: its pods are replaced on the other and serve there.
func TestLossOfAWorker(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, usual)
	const (
		namespace = "worker"
		selector  = "app=whoami"
		replicas  = 4
	)
	port := whoamiIn(t, c, namespace, replicas)
	before, err := c.AwaitPods(within(t, bound), namespace, selector, replicas, nil)
	testkit.Must(t, err)
	victim := c.Agents()[0]
	survivor := c.Agents()[1]
	on := podsOn(before, victim.Name)
	if len(on) == 0 || len(on) == replicas {
		t.Fatalf("the pods are not spread: %v", harness.Describe(before))
	}

	testkit.Must(t, c.Local.Kill(within(t, bound), victim.Name))
	lost := time.Now()
	testkit.Must(t, c.AwaitNode(within(t, bound), victim.Name, false))
	t.Logf("%s is not Ready after %s", victim.Name, time.Since(lost).Round(time.Millisecond))
	_, err = harness.AwaitAnswers(within(t, bound), nodeURL(survivor, port), replicas)
	testkit.Must(t, err)
	took := time.Since(lost)
	t.Logf("its pods are replaced and serve on %s after %s", survivor.Name, took.Round(time.Millisecond))
	if took > replacementBound {
		t.Errorf("it took %s, want at most %s", took, replacementBound)
	}
	// The lost node's share of traffic does not end in the dark.
	load := harness.StartLoad(50, nodeURL(survivor, port))
	kubectl(t, c, "wait", "-n", namespace, "deployment/whoami", "--for=condition=Available", "--timeout=60s")
	if report := load.Stop(); report.Failed > 0 {
		t.Errorf("after the replacement: %s", report)
	}

	// Back again it is Ready, its pods take over from their stand-ins, and it takes new work.
	testkit.Must(t, c.Local.Start(within(t, bound), victim.Name))
	testkit.Must(t, c.AwaitNode(within(t, bound), victim.Name, true))
	_, err = c.AwaitPods(within(t, bound), namespace, selector, replicas, func(p *corev1.Pod) bool {
		return slices.ContainsFunc(before, func(original corev1.Pod) bool { return original.UID == p.UID })
	})
	testkit.Must(t, err)
	kubectl(t, c, "scale", "-n", namespace, "deployment/whoami", "--replicas=8")
	kubectl(t, c, "rollout", "status", "-n", namespace, "deployment/whoami", "--timeout=60s")
	after, err := c.Pods(t.Context(), namespace, selector)
	testkit.Must(t, err)
	if len(podsOn(after, victim.Name)) <= len(on) {
		t.Errorf("no new pod is on %s: %v", victim.Name, harness.Describe(after))
	}
	_, err = harness.AwaitAnswers(within(t, bound), nodeURL(victim, port), 8)
	testkit.Must(t, err)
}

func podsOn(pods []corev1.Pod, node string) []corev1.Pod {
	var out []corev1.Pod
	for _, p := range pods {
		if p.Spec.NodeName == node {
			out = append(out, p)
		}
	}
	return out
}
