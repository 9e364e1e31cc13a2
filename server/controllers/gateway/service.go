package gateway

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// These annotations of a Service list the keys that come from its Gateway. Other keys are left alone.
const (
	ownLabels      = "holt.dev/gateway-labels"
	ownAnnotations = "holt.dev/gateway-annotations"
)

// ownService returns the Service that holds the Gateway's address, or nil.
func ownService(look *lookup, g *v1.Gateway) *corev1.Service {
	if s := look.Service(gateway.ServiceName(g)); s != nil && metav1.IsControlledBy(s, g) {
		return s
	}
	return nil
}

// ensureService creates or updates the Gateway's Service. If the Gateway has no valid ports, the Service is left
// unchanged, so that a mistake in the Gateway does not cost it its address.
func ensureService(p *controllers.Plan, look *lookup, g *v1.Gateway, ports []int32) {
	name := gateway.ServiceName(g)
	old := look.Service(name)
	nameIsTaken := old != nil && !metav1.IsControlledBy(old, g)
	if len(ports) == 0 || g.DeletionTimestamp != nil || nameIsTaken {
		return
	}
	s := old.DeepCopy()
	if old == nil {
		s = &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name,
				OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(g, g.GroupVersionKind())}},
			Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, AllocateLoadBalancerNodePorts: new(false),
				IPFamilyPolicy: new(corev1.IPFamilyPolicyPreferDualStack)},
		}
	}
	setMetadata(s, g, sitefeed.Settings(look.view).Nodes.String())
	ports = slices.Compact(slices.Sorted(slices.Values(ports)))
	if !slices.EqualFunc(s.Spec.Ports, ports, func(have corev1.ServicePort, want int32) bool { return have.Port == want }) {
		s.Spec.Ports = nil
		for _, port := range ports {
			s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: "port-" + strconv.Itoa(int(port)), Protocol: corev1.ProtocolTCP,
				Port: port, TargetPort: intstr.FromInt32(port)})
		}
	}
	if old == nil {
		p.Create(services, s)
	} else if !equality.Semantic.DeepEqual(old, s) {
		p.Update(services, s)
	}
}

func setMetadata(s *corev1.Service, g *v1.Gateway, nodeSelector string) {
	labels := map[string]string{}
	annotations := map[string]string{}
	if i := g.Spec.Infrastructure; i != nil {
		for key, value := range i.Labels {
			labels[string(key)] = string(value)
		}
		for key, value := range i.Annotations {
			annotations[string(key)] = string(value)
		}
	}
	labels[v1.GatewayNameLabelKey] = controllers.CutName(g.Name, validation.LabelValueMaxLength)
	annotations[loadbalancer.NodesAnnotation] = nodeSelector
	if static := gateway.StaticAddresses(g); len(static) > 0 {
		annotations[loadbalancer.AddressesAnnotation] = strings.Join(static, ",")
	}
	annotations[ownLabels] = strings.Join(slices.Sorted(maps.Keys(labels)), ",")
	annotations[ownAnnotations] = strings.Join(slices.Sorted(maps.Keys(annotations)), ",")
	keepOthers(labels, s.Labels, s.Annotations[ownLabels])
	keepOthers(annotations, s.Annotations, s.Annotations[ownAnnotations])
	s.Labels = labels
	s.Annotations = annotations
}

// keepOthers copies the entries that someone else added from old to next. own is the comma-separated list of the keys
// that came from the Gateway.
func keepOthers(next, old map[string]string, own string) {
	for key, value := range old {
		if _, set := next[key]; !set && !slices.Contains(strings.Split(own, ","), key) {
			next[key] = value
		}
	}
}
