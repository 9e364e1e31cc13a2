package loadbalancer

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/podrules"
)

const (
	// Condition of a Service says whether Holt has given it addresses, or why not.
	Condition = "LoadBalancerReady"
	// Edited is the Condition's reason from an edit that starts a new claim until the leader's decision.
	Edited = "Edited"
	// PortInUse is the Condition's reason if something else has one of the Service's ports on the nodes.
	PortInUse = "PortInUse"
	// RangeAnnotation names the range of a Service's addresses.
	RangeAnnotation = "holt.dev/load-balancer-range"
	// AddressesAnnotation lists the addresses that a Service asks for, one of each family.
	AddressesAnnotation = "holt.dev/load-balancer-ips"
	// NodesAnnotation marks a Service without endpoints that agents serve themselves. It is a label selector of their nodes.
	NodesAnnotation = "holt.dev/served-by-nodes"
)

// Port is a port on the nodes' addresses.
type Port struct {
	Protocol corev1.Protocol
	Number   int32
}

func (p Port) String() string { return strconv.Itoa(int(p.Number)) + "/" + string(p.Protocol) }

// addressesMark separates a condition's text from the addresses. It is stored, so it must not change.
const addressesMark = " Addresses: "

// Message returns the message of the Condition. It repeats the addresses, so that Owned notices another writer.
func Message(text string, ingress []corev1.LoadBalancerIngress) string {
	if len(ingress) == 0 {
		return text
	}
	addresses := make([]string, len(ingress))
	for i, in := range ingress {
		addresses[i] = in.IP + in.Hostname
	}
	return text + addressesMark + strings.Join(addresses, ", ")
}

// Owned reports whether status.loadBalancer has the addresses that Holt wrote last.
func Owned(svc *corev1.Service) bool {
	c := meta.FindStatusCondition(svc.Status.Conditions, Condition)
	if c == nil {
		return false
	}
	text, _, _ := strings.Cut(c.Message, addressesMark)
	return c.Message == Message(text, svc.Status.LoadBalancer.Ingress)
}

// RenewClaim marks an edit by which a Service asks for something new. Otherwise the claim would be as old as the Service
// or its last rejection, and could take a port from a site. svc must have its own copy of old's status.
func RenewClaim(svc, old *corev1.Service) {
	if svc.Spec.Type != old.Spec.Type {
		meta.RemoveStatusCondition(&svc.Status.Conditions, Condition)
		if svc.Spec.Type == corev1.ServiceTypeLoadBalancer && svc.Spec.LoadBalancerClass == nil {
			svc.Status.Conditions = append(svc.Status.Conditions,
				metav1.Condition{Type: Condition, Status: metav1.ConditionFalse, Reason: Edited, LastTransitionTime: old.CreationTimestamp})
		}
		return
	}
	c := meta.FindStatusCondition(svc.Status.Conditions, Condition)
	if c != nil && c.Status == metav1.ConditionFalse && !sameClaim(svc, old) {
		c.Reason = Edited
	}
}

func sameClaim(a, b *corev1.Service) bool {
	return RequestedAddresses(a) == RequestedAddresses(b) && RequestedRange(a) == RequestedRange(b) && SharingKey(a) == SharingKey(b) &&
		slices.EqualFunc(a.Spec.Ports, b.Spec.Ports, func(p, q corev1.ServicePort) bool { return p.Protocol == q.Protocol && p.Port == q.Port })
}

// HeldPorts returns the ports that the Service holds on the nodes' addresses.
func HeldPorts(svc *corev1.Service) []Port {
	ingress := svc.Status.LoadBalancer.Ingress
	if len(ingress) == 0 || !Owned(svc) {
		return nil
	}
	var ports []Port
	for _, p := range ingress[0].Ports {
		if p.Error == nil {
			ports = append(ports, Port{p.Protocol, p.Port})
		}
	}
	return ports
}

// Announced returns the addresses that Holt has given to the Service from a range.
func Announced(svc *corev1.Service) []netip.Addr {
	if !Owned(svc) {
		return nil
	}
	var addresses []netip.Addr
	for _, in := range svc.Status.LoadBalancer.Ingress {
		// An entry without a valid IP, such as one with only a hostname, is skipped.
		if a, err := netip.ParseAddr(in.IP); err == nil && len(in.Ports) == 0 {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// Usable reports whether the node may receive the traffic of load balancers.
func Usable(node *corev1.Node) bool {
	_, excluded := node.Labels[corev1.LabelNodeExcludeBalancers]
	return !excluded && node.DeletionTimestamp == nil && podrules.NodeReady(node)
}
