package server_test

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
)

// The node's agent has no gossip, and talks to a follower only.
func TestTheLeaderAsksWhetherAnyServerHearsANode(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	// a busy machine must not cause an election
	first.HeartbeatTimeout = 2 * time.Second
	first.ElectionTimeout = 2 * time.Second
	run(t, first)
	second := joining(t, first, "s2")
	run(t, second)
	agent := joinSiteNode(t, first, []string{fmt.Sprintf("https://%s:%d", second.Bind, second.Port)})
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	var failed error
	for deadline := time.Now().Add(2 * patience); ; <-tick.C {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
		if time.Now().After(deadline) {
			t.Fatalf("the node is never ready with the condition about gossip, or not agreed on fencing; last error: %v", failed)
		}
		failed = agent.Get(t.Context(), siteNodes, "", node.Name, node)
		switch {
		case failed != nil:
		case node.Annotations[fence.Annotation] == "":
			metav1.SetMetaDataAnnotation(&node.ObjectMeta, fence.Annotation, fence.Version)
			failed = agent.Update(t.Context(), siteNodes, node, "")
		case len(node.Status.Conditions) == 0 || fence.Lost(node): // a stall of this test may have cost the node
			node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}
			failed = agent.Update(t.Context(), siteNodes, node, "status")
		case len(node.Status.Conditions) == 2 && node.Status.Conditions[1].Type == "GossipUnavailable" && node.Annotations[fence.AgreedAnnotation] == fence.Version:
			return
		}
	}
}
