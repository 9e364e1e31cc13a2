//go:build linux

package agent

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/netpolicy"
)

// maxClientWarnings bounds the warnings that are being recorded at a time. Further ones are dropped.
const maxClientWarnings = 16

// clientWarnings gives Warning Events to the pods whose lookups or connections keep failing. The proxy must not wait for
// the list of pods, so it finds each pod in the background.
type clientWarnings struct {
	network  *network.Network
	policies *networkpolicy.Enforcer
	cluster  *cluster
	desired  *desired
	domain   string
	busy     chan struct{}
}

func newClientWarnings(podNet *network.Network, policies *networkpolicy.Enforcer, cluster *cluster, desired *desired, domain string) clientWarnings {
	return clientWarnings{podNet, policies, cluster, desired, domain, make(chan struct{}, maxClientWarnings)}
}

func (w clientWarnings) lookupFailed(client netip.Addr, name string) {
	w.withPod(client, func(pod *corev1.Pod) {
		reason, message := lookupWarning(w.cluster.feed, w.domain, name, pod)
		w.cluster.Record(pod, corev1.EventTypeWarning, reason, message, "")
	})
}

// Misdirected lists the ports of the Service only for a pod of the same namespace.
func (w clientWarnings) Misdirected(m proxy.Miss) {
	s := m.Service
	to := m.To
	w.warn(m.Client, problem.EventMisdirected, func(pod *corev1.Pod) string {
		switch {
		case s == nil:
			return fmt.Sprintf("no Service has the address %s", to.Addr())
		case s.Namespace != pod.Namespace:
			return fmt.Sprintf("%s has no TCP port %d", serviceName(s, pod), to.Port())
		}
		var ports []string
		for _, p := range s.Spec.Ports[:min(len(s.Spec.Ports), 5)] {
			ports = append(ports, fmt.Sprintf("%d/%s", p.Port, p.Protocol))
		}
		return fmt.Sprintf("the Service %s has no TCP port %d, only %s", s.Name, to.Port(), strings.Join(ports, ", "))
	})
}

// Blocked warns the client, unless it has connected to a pod directly and that pod's NetworkPolicies are the cause.
func (w clientWarnings) Blocked(m proxy.Miss) bool {
	podRanges := w.network.PodRanges()
	if w.policies.Denies(netpolicy.Egress, m.Client, m.Backends...) {
		reason := problem.EventEgressBlocked
		if m.Service == nil && !podRanges.Contains(m.To.Addr()) {
			reason = problem.EventOutsideBlocked
		}
		w.warn(m.Client, reason, func(pod *corev1.Pod) string { return "no egress rule allows " + destinationOf(m, pod) })
		return true
	}
	if m.Service != nil {
		isDenied := w.policies.Denies(netpolicy.Ingress, m.Client, m.Backends...)
		w.warn(m.Client, problem.EventServiceUnavailable, func(pod *corev1.Pod) string { return unavailabilityOf(serviceName(m.Service, pod), isDenied) })
	} else if podRanges.Contains(m.Client) && w.policies.Denies(netpolicy.Ingress, m.Client, m.To) {
		message := fmt.Sprintf("no ingress rule allows the pod at %s to reach port %d", m.Client, m.To.Port())
		w.warn(m.To.Addr(), problem.EventIngressBlocked, func(*corev1.Pod) string { return message })
	}
	return false
}

// destinationOf describes where a client has tried to connect. A rule has to allow the endpoints of a Service, so it gives
// their port.
func destinationOf(m proxy.Miss, client *corev1.Pod) string {
	switch s := m.Service; {
	case s == nil:
		return m.To.String()
	case s.Namespace == metav1.NamespaceDefault && s.Name == "kubernetes":
		return fmt.Sprintf("the API, whose servers have addresses such as %s", m.Backends[0])
	}
	return fmt.Sprintf("port %d of the endpoints of %s", m.Backends[0].Port(), serviceName(m.Service, client))
}

// unavailabilityOf says why a Service has not taken a connection. It may have endpoints again by now.
func unavailabilityOf(service string, isDenied bool) string {
	if isDenied {
		return "the NetworkPolicies of the pods behind " + service + " drop them"
	}
	return service + " had no ready endpoint"
}

// serviceName names a Service for a client. That reveals nothing, because cluster DNS tells any pod the name of a cluster IP.
func serviceName(s *corev1.Service, client *corev1.Pod) string {
	if s.Namespace == client.Namespace {
		return "the Service " + s.Name
	}
	return "the Service " + s.Name + " in the namespace " + s.Namespace
}

// warn records an Event for the local pod that has the address.
func (w clientWarnings) warn(client netip.Addr, reason string, message func(*corev1.Pod) string) {
	w.withPod(client, func(pod *corev1.Pod) { w.cluster.Record(pod, corev1.EventTypeWarning, reason, message(pod), "") })
}

// withPod calls use in the background, if a local pod has the address.
func (w clientWarnings) withPod(client netip.Addr, use func(*corev1.Pod)) {
	select {
	case w.busy <- struct{}{}:
	default:
		return
	}
	go func() {
		defer func() { <-w.busy }()
		leases := w.network.Addresses()
		for _, pod := range w.desired.Pods() {
			if slices.Contains(leases[string(pod.UID)], client) {
				use(pod)
			}
		}
	}()
}
