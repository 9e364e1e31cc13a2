package quota

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server/kinds"
)

const (
	countPrefix = "count/"
	// classSuffix stands between the name of a storage class and what is counted of its claims.
	classSuffix = ".storageclass.storage.k8s.io/"

	podsResource     = "pods"
	servicesResource = "services"
	claimsResource   = "persistentvolumeclaims"
	// eventsResource count against no quota, as in Kubernetes, because a full quota would hide why things fail.
	eventsResource = "events"
)

// aliases are the kinds that a quota also counts under their plain name.
var aliases = map[string]corev1.ResourceName{
	"configmaps":             corev1.ResourceConfigMaps,
	"replicationcontrollers": corev1.ResourceReplicationControllers,
	"resourcequotas":         corev1.ResourceQuotas,
	"secrets":                corev1.ResourceSecrets,
}

// resourceOf returns the kind of objects ("pods", "deployments.apps") that count against an amount of this name.
// ResourceClaims also count against the requests of an extended resource.
func resourceOf(name corev1.ResourceName) string {
	if kind, counted := strings.CutPrefix(string(name), countPrefix); counted {
		return kind
	}
	switch name {
	case corev1.ResourceServices, corev1.ResourceServicesNodePorts, corev1.ResourceServicesLoadBalancers:
		return servicesResource
	case corev1.ResourcePersistentVolumeClaims, corev1.ResourceRequestsStorage:
		return claimsResource
	}
	if strings.Contains(string(name), classSuffix) {
		return claimsResource
	}
	if strings.HasSuffix(string(name), corev1.ResourceClaimsPerClass) {
		return ResourceClaims
	}
	if _, plain := aliases[string(name)]; plain {
		return string(name)
	}
	return podsResource
}

// Limits returns the amounts that spec limits of one kind of objects.
func Limits(spec *corev1.ResourceQuotaSpec, resource string) corev1.ResourceList {
	out := corev1.ResourceList{}
	for name, amount := range spec.Hard {
		limitsKind := resourceOf(name) == kinds.PublicName(resource) && resource != eventsResource
		limitsDevices := resource == ResourceClaims && requestsDevices(name)
		if limitsKind || limitsDevices {
			out[name] = amount
		}
	}
	return out
}

// Resources returns the store's names of the kinds that count against spec.
func Resources(spec *corev1.ResourceQuotaSpec) []string {
	var out []string
	seen := map[string]bool{}
	for name := range spec.Hard {
		if requestsDevices(name) && !seen[ResourceClaims] {
			seen[ResourceClaims] = true
			out = append(out, ResourceClaims)
		}
		if r := resourceOf(name); !seen[r] && r != eventsResource {
			seen[r] = true
			out = append(out, r)
			if strings.Count(r, ".") > 1 { // only a group with a dot can be custom
				out = append(out, kinds.CustomObjects+r)
			}
		}
	}
	return out
}
