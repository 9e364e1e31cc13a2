//go:build linux

package agent

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// lookupWarning returns the reason and the message of the Event for a name that a pod cannot resolve. If a Service has that
// name, the name is not at fault.
func lookupWarning(feed *servicefeed.Feed, domain, name string, pod *corev1.Pod) (reason, message string) {
	message = "the name " + name + " does not resolve"
	short := strings.TrimSuffix(strings.TrimSuffix(name, "."+domain), ".svc")
	service, namespace, hasNamespace := strings.Cut(short, ".")
	if !hasNamespace {
		namespace = pod.Namespace
	}
	entry := feed.Get(types.NamespacedName{Namespace: namespace, Name: service})
	fullName := service + "." + namespace + ".svc." + domain
	switch {
	case entry.Service == nil, entry.Service.Spec.Type == corev1.ServiceTypeExternalName:
	case entry.Service.Spec.ClusterIP == corev1.ClusterIPNone && !slices.ContainsFunc(entry.Slices, hasReadyEndpoint):
		return problem.EventServiceUnavailable, serviceName(entry.Service, pod) + " is headless and had no ready pod, so its name did not resolve"
	case name != fullName:
		message += ", although that Service exists; if the program ignores the search domains, it needs the name " + fullName
	}
	return problem.EventLookupFailed, message
}

func hasReadyEndpoint(slice *discoveryv1.EndpointSlice) bool {
	return slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool { return ptr.Deref(e.Conditions.Ready, true) })
}
