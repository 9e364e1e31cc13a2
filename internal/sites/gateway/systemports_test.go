package gateway

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

type noServices struct{ Lookup }

func (noServices) Service(types.NamespacedName) *corev1.Service { return nil }

func TestAgentsLeaveTheMachinesPortsAlone(t *testing.T) {
	g := &v1.Gateway{Spec: v1.GatewaySpec{Listeners: []v1.Listener{{Port: 22}, {Port: 80}, {Port: 443}, {Port: 1024}}}}
	if rejected := Follow(noServices{})(g).Refused; len(rejected) != 0 {
		t.Errorf("on its own address: %v", rejected)
	}
	g.Status.Conditions = []metav1.Condition{{Type: sharedCondition, Status: metav1.ConditionTrue}}
	if rejected := Follow(noServices{})(g).Refused; len(rejected) != 1 || rejected[22] == "" {
		t.Errorf("on the nodes: %v", rejected)
	}
}
