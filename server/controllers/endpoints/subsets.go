//lint:file-ignore SA1019 the kind is deprecated, but clients still use it

package endpoints

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
)

const (
	// slicesManagedBy is the managed-by label on the EndpointSlices of Services with a selector.
	slicesManagedBy = "endpointslice-controller.k8s.io"
	// capacity is how many addresses an Endpoints object holds, as in Kubernetes. truncated is the value of the
	// annotation which shows that some were left out.
	capacity  = 1000
	truncated = "truncated"
)

// desired builds a Service's Endpoints object from its EndpointSlices.
func desired(v fsm.View, s *corev1.Service) *corev1.Endpoints {
	e := &corev1.Endpoints{ObjectMeta: metav1.ObjectMeta{Name: s.Name, Namespace: s.Namespace, Labels: maps.Clone(s.Labels)}}
	if e.Labels == nil {
		e.Labels = map[string]string{}
	}
	e.Labels[managedByLabel] = managedBy
	delete(e.Labels, corev1.IsHeadlessService)
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		e.Labels[corev1.IsHeadlessService] = ""
	}
	if isAPIService(s) {
		e.Labels[discoveryv1.LabelSkipMirror] = "true" // it already has an EndpointSlice
	}
	byPorts := map[string]*corev1.EndpointSubset{}
	for o := range v.ByIndex(endpointSlices, "service", s.Namespace+"/"+s.Name) {
		slice := o.Value.(*discoveryv1.EndpointSlice)
		secondary := slices.Index(s.Spec.IPFamilies, corev1.IPFamily(slice.AddressType)) > 0 // Endpoints have one family
		if !secondary && (isAPIService(s) || slice.Labels[discoveryv1.LabelManagedBy] == slicesManagedBy) {
			add(byPorts, slice)
		}
	}
	room := capacity
	for _, key := range slices.Sorted(maps.Keys(byPorts)) {
		subset := byPorts[key]
		for _, addresses := range []*[]corev1.EndpointAddress{&subset.Addresses, &subset.NotReadyAddresses} {
			slices.SortFunc(*addresses, func(a, b corev1.EndpointAddress) int { return cmp.Compare(a.IP, b.IP) })
			if len(*addresses) > room {
				*addresses = (*addresses)[:room]
				metav1.SetMetaDataAnnotation(&e.ObjectMeta, corev1.EndpointsOverCapacity, truncated)
			}
			room -= len(*addresses)
		}
		if len(subset.Addresses)+len(subset.NotReadyAddresses) > 0 {
			e.Subsets = append(e.Subsets, *subset)
		}
	}
	return e
}

// add adds a slice's endpoints to the subset with the same ports. It skips endpoints that are terminating and not ready.
func add(byPorts map[string]*corev1.EndpointSubset, slice *discoveryv1.EndpointSlice) {
	ports := make([]corev1.EndpointPort, 0, len(slice.Ports))
	for _, p := range slice.Ports {
		ports = append(ports, corev1.EndpointPort{
			Name:        ptr.Deref(p.Name, ""),
			Port:        ptr.Deref(p.Port, 0),
			Protocol:    ptr.Deref(p.Protocol, ""),
			AppProtocol: p.AppProtocol,
		})
	}
	slices.SortFunc(ports, func(a, b corev1.EndpointPort) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Port, b.Port))
	})
	key, err := json.Marshal(ports)
	if err != nil {
		return // unreachable, because ports contain only numbers and strings
	}
	subset := byPorts[string(key)]
	if subset == nil {
		subset = &corev1.EndpointSubset{}
		if len(ports) > 0 {
			subset.Ports = ports
		}
		byPorts[string(key)] = subset
	}
	for _, e := range slice.Endpoints {
		shuttingDown := ptr.Deref(e.Conditions.Terminating, false) && !ptr.Deref(e.Conditions.Ready, false)
		if len(e.Addresses) == 0 || shuttingDown {
			continue
		}
		address := corev1.EndpointAddress{IP: e.Addresses[0], Hostname: ptr.Deref(e.Hostname, ""), NodeName: e.NodeName, TargetRef: e.TargetRef}
		if e.Conditions.Ready == nil || *e.Conditions.Ready {
			subset.Addresses = append(subset.Addresses, address)
		} else {
			subset.NotReadyAddresses = append(subset.NotReadyAddresses, address)
		}
	}
}
