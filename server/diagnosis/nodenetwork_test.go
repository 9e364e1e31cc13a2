package diagnosis_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodenet"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestAReadyNodeWithABrokenNetworkIsAnError(t *testing.T) {
	for text, condition := range map[string]corev1.NodeCondition{
		"has no tunnel to the leader":   {Type: nodenet.GossipUnavailable, Reason: nodenet.NoTunnel},
		"cannot reach any server's API": {Type: nodenet.APIUnreachable},
		"set that --mtu":                {Type: nodenet.PodsUnreachable, Reason: string(nodenet.SmallPathMTU), Message: "large packets are lost"},
		"add a node with a public":      {Type: nodenet.PodsUnreachable, Reason: string(nodenet.NoRelay), Message: "there is no relay"},
	} {
		condition.Status = corev1.ConditionTrue
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "mine"}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}, condition}
		c := ct.New(t)
		c.Put(node)
		if f := findingWith(t, c, nil, "nodes", text); f.Severity != whyapi.Error {
			t.Errorf("%s: %+v", text, f)
		}
	}
}
