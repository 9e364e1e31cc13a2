package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// TestAnAgentLeavesACutOffServer cuts each server off from the other servers in turn, but not from the agent. The agent
// learns of a new Service each time.
func TestAnAgentLeavesACutOffServer(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 3, Agents: 1})
	n := networkNode{c, c.Agents()[0]}
	servers := c.Servers()
	testkit.Must(t, c.NewNamespace(within(t, bound), "net"))
	n.apply(t, familyPods, n.host.Name, n.host.Name)
	_, err := c.AwaitPods(within(t, bound), "net", "app=web", 1, nil)
	testkit.Must(t, err)
	for i, cut := range servers {
		next := servers[(i+1)%3]
		last := servers[(i+2)%3]
		others := []netip.Addr{netip.MustParseAddr(next.Address), netip.MustParseAddr(last.Address)}
		testkit.Must(t, harness.Drop(cut.NetNS, others, harness.Incoming, harness.Outgoing))
		service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "net", Name: cut.Name}, Spec: corev1.ServiceSpec{
			ClusterIP: fmt.Sprint("10.43.7.", i+1), Selector: map[string]string{"app": "web"}, Ports: []corev1.ServicePort{{Port: 8080}}}}
		testkit.Must(t, harness.Await(within(t, bound), "the other servers create a Service", func(ctx context.Context) error {
			if err := c.At(next.Name).Create(ctx, corev1.SchemeGroupVersion.WithResource("services"), service); !apierrors.IsAlreadyExists(err) {
				return err
			}
			return nil
		}))
		n.awaitRules(t, service.Spec.ClusterIP)
		testkit.Must(t, harness.ClearDrops(cut.NetNS))
		_, err := c.AwaitSameState(within(t, bound))
		testkit.Must(t, err)
	}
}
