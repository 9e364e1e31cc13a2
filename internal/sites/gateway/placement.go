package gateway

import (
	"crypto/sha256"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/ports"
)

// sharedCondition records whether the leader has put a Gateway on the nodes' addresses.
const sharedCondition = "holt.dev/SharedAddresses"

// Shared reports whether the status puts the Gateway on the nodes' addresses.
func Shared(g *v1.Gateway) bool {
	return meta.IsStatusConditionTrue(g.Status.Conditions, sharedCondition)
}

// ServiceName returns the name of the Service that holds a Gateway's own address. The hash keeps truncated names unique.
func ServiceName(g *v1.Gateway) types.NamespacedName {
	sum := sha256.Sum256([]byte(g.Name))
	return types.NamespacedName{Namespace: g.Namespace, Name: fmt.Sprintf("gateway-%.46s-%x", strings.ReplaceAll(g.Name, ".", "-"), sum[:4])}
}

// StaticAddresses returns the addresses that are listed in the Gateway's spec.
func StaticAddresses(g *v1.Gateway) (values []string) {
	for _, a := range g.Spec.Addresses {
		if a.Value != "" {
			values = append(values, a.Value)
		}
	}
	return values
}

// restrictsClients reports whether the Gateway's annotations would restrict the clients of the Service that holds its address.
func restrictsClients(g *v1.Gateway) bool {
	if g.Spec.Infrastructure == nil {
		return false
	}
	s := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer}}
	for key, value := range g.Spec.Infrastructure.Annotations {
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, string(key), string(value))
	}
	return loadbalancer.RestrictsClients(s)
}

// SystemPort reports whether a port on the nodes is reserved for the machine's programs. A Gateway could otherwise take
// port 22 while sshd restarts.
func SystemPort(port int32) bool { return port < 1024 && port != ports.HTTP && port != ports.HTTPS }

// Follow returns an Input.Place that follows the leader's decisions. A Gateway without a status does not listen.
func Follow(lookup Lookup) func(*v1.Gateway) Placement {
	return func(g *v1.Gateway) Placement {
		p := Placement{Shared: Shared(g), Refused: map[int32]string{}}
		if s := lookup.Service(ServiceName(g)); !p.Shared && s != nil && metav1.IsControlledBy(s, g) {
			p.Addresses = loadbalancer.Announced(s)
		}
		for _, l := range g.Spec.Listeners {
			if p.Shared && SystemPort(l.Port) { // the status may be older than an edit
				p.Refused[l.Port] = "The port is reserved for system services on the nodes."
			}
		}
		for _, status := range g.Status.Listeners {
			c := meta.FindStatusCondition(status.Conditions, accepted)
			if c == nil || c.Reason != string(v1.ListenerReasonPortUnavailable) {
				continue
			}
			for _, l := range g.Spec.Listeners {
				if l.Name == status.Name {
					p.Refused[l.Port] = c.Message
				}
			}
		}
		return p
	}
}
