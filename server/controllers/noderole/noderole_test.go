package noderole_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/noderole"
)

func TestRoles(t *testing.T) {
	const role = "node-role.kubernetes.io/"
	for name, tc := range map[string]struct {
		address, runtime string
		has, want        labels.Set
	}{
		"worker":          {"10.0.0.2", "holt://1", nil, labels.Set{role + "worker": ""}},
		"beside a server": {"10.0.0.1", "holt://1", nil, labels.Set{role + "worker": "", role + "control-plane": ""}},
		"a role by hand":  {"10.0.0.2", "holt://1", labels.Set{role + "db": "yes"}, labels.Set{role + "db": "yes"}},
		"a virtual node":  {"10.0.0.1", "", nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := ct.New(t)
			node := ct.Node("n", 10, c.Time())
			node.Labels = tc.has
			node.Status.NodeInfo.ContainerRuntimeVersion = tc.runtime
			node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: tc.address}}
			c.Create(node)
			loop := c.Loop(noderole.New())
			c.Settle(nil, loop)
			c.Create(&discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "kubernetes"},
				AddressType: discoveryv1.AddressTypeIPv4, Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.1"}}}})
			c.Settle(nil, loop)
			c.Idle(loop)
			if got := ct.Get[*corev1.Node](c, "n").Labels; !labels.Equals(got, tc.want) {
				t.Errorf("labels %v, want %v", got, tc.want)
			}
		})
	}
}
