package compose

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/contract/network/ports"
)

// maxPorts bounds the ports of a service, because a Service lists each port of a range.
const maxPorts = 256

func (s *service) ports() {
	if len(s.Ports) > maxPorts {
		s.at("ports").reject("the service has more than %d ports: use a smaller range, or network_mode: host", maxPorts)
		return
	}
	var fixed, random []corev1.ServicePort
	for _, p := range s.Ports {
		at := s.at("ports").item(portID(p))
		port := s.listen(at, p)
		if !s.isPublic(at, p) {
			continue
		}
		s.open(port.Protocol, port.TargetPort)
		if p.Published == "" || p.Published == "0" {
			random = withPort(random, port)
		} else {
			fixed = withPort(fixed, s.publish(at, p, port))
		}
	}
	if fixed != nil {
		s.balancer = s.addService(s.at("ports"), "published",
			corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, Ports: fixed, AllocateLoadBalancerNodePorts: new(false)})
	}
	if random != nil {
		s.addService(s.at("ports"), "nodeport", corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Ports: random})
	}
	s.expose()
}

// expose adds the ports listed under expose. It skips an invalid entry and records an error, which makes Load fail.
func (s *service) expose() {
	for _, text := range s.Expose {
		at := s.at("expose").item(text)
		exposed, err := types.ParsePortConfig(text)
		if err != nil || len(s.listens)+len(exposed) > 2*maxPorts {
			at.reject("%.80q is not a port or a small range: use a value such as 8080 or 53/udp, or remove it, because services can already reach each other on any port", text)
			continue
		}
		for _, p := range exposed {
			s.listen(at, p)
		}
	}
}

// listen records a port of the container.
// An invalid port is returned like any other, but it is also recorded as an error, which makes Load fail.
func (s *service) listen(at key, p types.ServicePortConfig) corev1.ServicePort {
	protocol := corev1.Protocol(strings.ToUpper(cmp.Or(p.Protocol, "tcp")))
	knownProtocol := protocol == corev1.ProtocolTCP || protocol == corev1.ProtocolUDP || protocol == corev1.ProtocolSCTP
	if p.Target == 0 || p.Target > math.MaxUint16 || !knownProtocol {
		at.reject("the port is not valid: use a target from 1 to 65535, with tcp, udp or sctp")
	}
	port := corev1.ServicePort{Protocol: protocol, Port: int32(p.Target), TargetPort: intstr.FromInt32(int32(p.Target)),
		AppProtocol: unlessZero(p.AppProtocol)}
	s.listens = withPort(s.listens, port)
	return port
}

func withPort(list []corev1.ServicePort, port corev1.ServicePort) []corev1.ServicePort {
	port.Name = strings.ToLower(fmt.Sprintf("%s-%d", port.Protocol, port.Port))
	if slices.ContainsFunc(list, func(p corev1.ServicePort) bool { return p.Name == port.Name }) {
		return list
	}
	return append(list, port)
}

func (s *service) isPublic(at key, p types.ServicePortConfig) bool {
	// An invalid address is neither loopback nor unspecified, so it is rejected like any specific address.
	address, _ := netip.ParseAddr(cmp.Or(p.HostIP, "::"))
	switch {
	case s.NetworkMode == "host", s.NetworkMode == "none":
		at.note("ignored: network_mode is %s", s.NetworkMode)
	case s.isInternal():
		at.note("the port is not published, because all networks of the service are internal")
	case address.IsLoopback():
		if s.sitePort != int32(p.Target) {
			at.noteAbout(informative, fmt.Sprintf("%s:%d", s.w.name, p.Target), "ports that are bound to localhost are not published: %s; "+
				"to put a website online, add "+extension+": {host: example.com, port: PORT} to its service, or else use holt port-forward deployment/NAME PORT")
		}
	case !address.IsUnspecified():
		at.reject("a load balancer cannot be restricted to the address %s: remove the address to publish the port, "+
			"or use 127.0.0.1 to leave the port unpublished", p.HostIP)
	default:
		return true
	}
	return false
}

// publish gives a port of the container its number at the load balancer.
// It returns the port even after rejecting it, because Load then fails and discards the result.
func (s *service) publish(at key, p types.ServicePortConfig, port corev1.ServicePort) corev1.ServicePort {
	first, _, isRange := strings.Cut(p.Published, "-")
	n, ok := number(first, math.MaxUint16)
	id := fmt.Sprintf("%d/%s", n, port.Protocol)
	target := fmt.Sprintf("%s:%d", s.Name, p.Target)
	s.t.published[id] = cmp.Or(s.t.published[id], target)
	web := port.Protocol == corev1.ProtocolTCP && (n == ports.HTTP || n == ports.HTTPS)
	switch {
	case !ok:
		at.reject("the published port is not valid: use a number from 1 to 65535")
	case s.t.published[id] != target:
		at.reject("the port %s already forwards to %s: publish a different port", id, s.t.published[id])
	case web && len(s.t.sites) > 0:
		at.reject("the Ingress for %s needs the port %d, so a service cannot publish it too: "+
			"remove it from ports, or bind it to 127.0.0.1", extension, n)
	case web:
		at.note("ports 80 and 443 on the nodes can serve either this service or Ingresses and Gateways, but not both: use %s to share them and get HTTPS", extension)
	case slices.Contains([]int32{ports.API, ports.Console, ports.Gossip, ports.Gossip + 1, ports.Kubelet, ports.VXLAN, ports.WireGuard}, n):
		at.note("Holt uses the port %d itself, so the port might not be available to the service: publish a different port", n)
	}
	if isRange || p.Mode == "host" {
		at.note("one load balancer serves all replicas, at the port %d", n)
	}
	port.Port = n
	return port
}

// open lets all clients reach a port of the container.
func (s *service) open(protocol corev1.Protocol, port intstr.IntOrString) {
	isSame := func(p networkingv1.NetworkPolicyPort) bool { return *p.Protocol == protocol && *p.Port == port }
	if !slices.ContainsFunc(s.public, isSame) {
		s.public = append(s.public, networkingv1.NetworkPolicyPort{Protocol: &protocol, Port: &port})
	}
}

func (s *service) addService(at key, suffix string, spec corev1.ServiceSpec) *corev1.Service {
	spec.Selector = s.w.selector()
	added := &corev1.Service{Spec: spec}
	s.t.add(at, at.title(), named(added, "v1", "Service", join(s.w.name, suffix)))
	return added
}

// number reads a number from 1 to limit.
func number(text string, limit int) (int32, bool) {
	n, err := strconv.Atoi(text)
	return int32(n), err == nil && n >= 1 && n <= limit
}
