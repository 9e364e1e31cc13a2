//lint:file-ignore SA1019 the kind is deprecated, but clients still use it

package endpointslicemirroring

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

const (
	resource  = "endpointslices.discovery.k8s.io"
	managedBy = "endpointslicemirroring-controller.k8s.io"
	// leaderAnnotation marks Endpoints that serve as a leader election lock.
	leaderAnnotation = "control-plane.alpha.kubernetes.io/leader"
	// maxAddresses is how many addresses of one subset are mirrored, as in Kubernetes.
	maxAddresses = 1000
)

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "endpointslice-mirroring-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"endpoints": controllers.Self,
			"services":  func(_ fsm.View, o *fsm.Object) []fsm.Key { return endpointsKey(o.Namespace, o.Name) },
			resource: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if l := o.Value.GetLabels(); l[discoveryv1.LabelManagedBy] == managedBy {
					return endpointsKey(o.Namespace, l[discoveryv1.LabelServiceName])
				}
				return nil
			},
		},
		Plan: plan,
	}
}

func endpointsKey(namespace, name string) []fsm.Key {
	return []fsm.Key{{Resource: "endpoints", Namespace: namespace, Name: name}}
}

func plan(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
	var p controllers.Plan
	existing := map[string]*discoveryv1.EndpointSlice{}
	for o := range v.ByIndex(resource, "service", key.Namespace+"/"+key.Name) {
		if slice := o.Value.(*discoveryv1.EndpointSlice); slice.Labels[discoveryv1.LabelManagedBy] == managedBy {
			existing[slice.Name] = slice
		}
	}
	if stored, ok := v.Get(key); ok && shouldMirror(v, stored.Value.(*corev1.Endpoints)) {
		for _, want := range desired(stored.Value.(*corev1.Endpoints)) {
			have := existing[want.Name]
			delete(existing, want.Name)
			if have == nil {
				p.Create(resource, want)
			} else if !equality.Semantic.DeepEqual(have.Endpoints, want.Endpoints) || !equality.Semantic.DeepEqual(have.Labels, want.Labels) {
				next := have.DeepCopy()
				next.Endpoints = want.Endpoints
				next.Labels = want.Labels
				p.Update(resource, next)
			}
		}
	}
	for _, slice := range existing {
		if slice.DeletionTimestamp == nil {
			p.Delete(resource, slice)
		}
	}
	return p
}

// shouldMirror reports whether e should be mirrored into EndpointSlices.
func shouldMirror(v fsm.View, e *corev1.Endpoints) bool {
	_, isLock := e.Annotations[leaderAnnotation]
	if isLock || e.Labels[discoveryv1.LabelSkipMirror] == "true" || e.DeletionTimestamp != nil {
		return false
	}
	o, ok := v.Get(fsm.Key{Resource: "services", Namespace: e.Namespace, Name: e.Name})
	return ok && o.Value.GetDeletionTimestamp() == nil && len(o.Value.(*corev1.Service).Spec.Selector) == 0
}

// mirror collects the slices of one Endpoints object.
type mirror struct {
	source *corev1.Endpoints
	slices []*discoveryv1.EndpointSlice
}

// desired returns one slice for each combination of ports and IP family.
func desired(e *corev1.Endpoints) []*discoveryv1.EndpointSlice {
	m := mirror{source: e}
	for _, subset := range e.Subsets {
		m.add(subset.Ports, subset.Addresses, true)
		m.add(subset.Ports, subset.NotReadyAddresses, false)
	}
	return m.slices
}

func (m *mirror) add(ports []corev1.EndpointPort, addresses []corev1.EndpointAddress, ready bool) {
	for _, a := range addresses {
		family := discoveryv1.AddressTypeIPv4
		if strings.Contains(a.IP, ":") {
			family = discoveryv1.AddressTypeIPv6
		}
		slice := m.findOrAdd(newSlice(m.source, ports, family))
		if len(slice.Endpoints) == maxAddresses {
			continue
		}
		endpoint := discoveryv1.Endpoint{Addresses: []string{a.IP}, Conditions: discoveryv1.EndpointConditions{Ready: &ready},
			NodeName: a.NodeName, TargetRef: a.TargetRef}
		if a.Hostname != "" {
			endpoint.Hostname = &a.Hostname
		}
		slice.Endpoints = append(slice.Endpoints, endpoint)
	}
}

// findOrAdd returns the collected slice that has the same name as next. If there is none, it adds and returns next.
func (m *mirror) findOrAdd(next *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	for _, s := range m.slices {
		if s.Name == next.Name {
			return s
		}
	}
	m.slices = append(m.slices, next)
	return next
}

func newSlice(e *corev1.Endpoints, from []corev1.EndpointPort, family discoveryv1.AddressType) *discoveryv1.EndpointSlice {
	ports := make([]discoveryv1.EndpointPort, 0, len(from))
	for _, p := range from {
		ports = append(ports, discoveryv1.EndpointPort{Name: &p.Name, Port: &p.Port, Protocol: &p.Protocol, AppProtocol: p.AppProtocol})
	}
	key, _ := json.Marshal(ports) // cannot fail, because ports contain only numbers and strings
	h := fnv.New32a()
	fmt.Fprintf(h, "%s %s %s", e.UID, family, key)
	l := maps.Clone(e.Labels)
	if l == nil {
		l = map[string]string{}
	}
	l[discoveryv1.LabelServiceName] = e.Name
	l[discoveryv1.LabelManagedBy] = managedBy
	return &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Name:            fmt.Sprintf("%s-%08x", e.Name, h.Sum32()),
			GenerateName:    e.Name + "-",
			Namespace:       e.Namespace,
			Labels:          l,
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(e, corev1.SchemeGroupVersion.WithKind("Endpoints"))},
		},
		AddressType: family,
		Ports:       ports,
	}
}
