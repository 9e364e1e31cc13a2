package compose

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
)

// sleepKey is the key of x-holt that lets a service sleep.
const sleepKey = "sleep"

func (s *service) sleeps() bool { return s.settings[sleepKey] != "" }

// sleep translates the key. A sleeping service gets a stable address, because Holt does not see the connections to a headless Service.
func (s *service) sleep() {
	if !s.sleeps() {
		return
	}
	at := s.at(extension, sleepKey)
	isNotTCP := func(p corev1.ServicePort) bool { return p.Protocol != corev1.ProtocolTCP }
	_, err := appsleep.ParseAfter(s.settings[sleepKey])
	switch {
	case err != nil:
		at.reject("%v", err)
	case s.w.kind != deployment:
		at.reject("a service that runs once or on every node cannot sleep: remove this key")
	case s.pod.HostNetwork:
		at.reject("Holt does not see the connections of a service with network_mode: host, so it cannot sleep: remove one of the two")
	case s.Deploy.EndpointMode == "dnsrr":
		at.reject("Holt does not see the connections of a service with endpoint_mode: dnsrr, so it cannot sleep: remove one of the two")
	case slices.ContainsFunc(s.listens, isNotTCP):
		at.reject("only TCP clients can wait for the service to wake: remove its other ports, or this key")
	default:
		s.w.annotations[appsleep.Annotation] = s.settings[sleepKey]
	}
}
