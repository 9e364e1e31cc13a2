package endpointslice

import (
	"bytes"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/sleeping"
)

const (
	resource  = "endpointslices.discovery.k8s.io"
	managedBy = "endpointslice-controller.k8s.io"
)

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "endpointslice-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"services": controllers.Self,
			resource:   serviceOfSlice,
			"pods":     selectingServices,

			sleeping.Deployments:  servicesOfSleeper,
			sleeping.StatefulSets: servicesOfSleeper,
		},
		Plan: new(planner).plan,
	}
}

// serviceOfSlice marks the Service of an EndpointSlice as dirty.
func serviceOfSlice(_ fsm.View, o *fsm.Object) []fsm.Key {
	l := o.Value.GetLabels()
	if l[discoveryv1.LabelManagedBy] != managedBy {
		return nil
	}
	return []fsm.Key{{Resource: "services", Namespace: o.Namespace, Name: l[discoveryv1.LabelServiceName]}}
}

// servicesOfSleeper marks the Services of a workload that may sleep as dirty, because their slices carry its mark.
func servicesOfSleeper(v fsm.View, o *fsm.Object) (keys []fsm.Key) {
	app, _ := sleeping.AppOf(o)
	if app.Status.Phase == "" {
		return nil
	}
	for _, s := range app.Services(v) {
		keys = append(keys, fsm.Key{Resource: "services", Namespace: s.Namespace, Name: s.Name})
	}
	return keys
}

func selectingServices(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for key, value := range o.Value.GetLabels() {
		for s := range v.ByIndex("services", kinds.BySelector, kinds.SelectorValue(o.Namespace, key, value)) {
			if selects(s.Value.(*corev1.Service), o.Value.GetLabels()) {
				keys = append(keys, s.Key)
			}
		}
	}
	return keys
}

// selects reports whether the Service selects a pod with these labels. It runs for every change to a pod, so it compares
// the labels directly instead of building a selector.
func selects(s *corev1.Service, set map[string]string) bool {
	if !selectsPods(s) {
		return false
	}
	for k, want := range s.Spec.Selector {
		if have, ok := set[k]; !ok || have != want {
			return false
		}
	}
	return true
}

// selectsPods reports whether the Service's endpoints come from a pod selector.
func selectsPods(s *corev1.Service) bool {
	return len(s.Spec.Selector) > 0 && s.Spec.Type != corev1.ServiceTypeExternalName
}

func (c *planner) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	// A Service that has become an alias loses its slices, which would otherwise list pods that are long gone.
	active := ok && stored.Value.GetDeletionTimestamp() == nil && stored.Value.(*corev1.Service).Spec.Type != corev1.ServiceTypeExternalName
	if active && !selectsPods(stored.Value.(*corev1.Service)) {
		return p // as in Kubernetes, removing the selector leaves the existing slices to the user
	}
	existing := map[string]*discoveryv1.EndpointSlice{}
	for o := range v.ByIndex(resource, "service", key.Namespace+"/"+key.Name) {
		if slice := o.Value.(*discoveryv1.EndpointSlice); slice.Labels[discoveryv1.LabelManagedBy] == managedBy {
			existing[slice.Name] = slice
		}
	}
	endpoints := 0
	if active {
		service := stored.Value.(*corev1.Service)
		next := desired(v, service, existing)
		p.Again = hold{view: v, now: now, service: service, before: slices.Collect(maps.Values(existing)), after: next}.setMark()
		for _, want := range next {
			endpoints += len(want.Endpoints)
			apply(&p, existing[want.Name], want)
			delete(existing, want.Name)
		}
	}
	for _, slice := range existing {
		if slice.DeletionTimestamp == nil {
			p.Delete(resource, slice)
		}
	}
	p.Rest = controllers.RestAfter(costOfEndpoint * endpoints)
	if len(p.Changes) > 0 { // every change is sent to every node
		p.Rest = controllers.RestAfter(costOfEndpoint*endpoints + costOfNode*c.countNodes(v))
	}
	return p
}

// planner remembers the number of nodes from plan to plan.
type planner struct {
	counted fsm.Stamp
	nodes   int
}

func (c *planner) countNodes(v fsm.View) int {
	if stamp := v.Stamp("nodes"); stamp != c.counted {
		c.counted = stamp
		c.nodes = 0
		for range v.List("nodes", "") {
			c.nodes++
		}
	}
	return c.nodes
}

// These are the costs of computing one endpoint and of sending a change to one node, relative to reading one pod. With
// 2,500 nodes or 5,000 endpoints, a Service's slices change at most once per second. The first change after a quiet
// period is never delayed.
const (
	costOfEndpoint = 10
	costOfNode     = 20
)

// apply plans to create or update a slice so that it matches want. have is nil if the slice does not exist.
func apply(p *controllers.Plan, have, want *discoveryv1.EndpointSlice) {
	if have == nil {
		p.Create(resource, want)
		return
	}
	if slices.EqualFunc(have.Endpoints, want.Endpoints, sameEndpoint) && equality.Semantic.DeepEqual(have.Ports, want.Ports) &&
		equality.Semantic.DeepEqual(have.Labels, want.Labels) {
		return
	}
	next := have.DeepCopy()
	next.Endpoints = want.Endpoints
	next.Ports = want.Ports
	next.Labels = want.Labels
	p.Update(resource, next)
}

// sameEndpoint compares the encodings, which is many times faster than reflection.
func sameEndpoint(a, b discoveryv1.Endpoint) bool {
	var first, second [512]byte
	return bytes.Equal(encode(first[:], &a), encode(second[:], &b))
}

func encode(buffer []byte, e *discoveryv1.Endpoint) []byte {
	buffer = slices.Grow(buffer[:0], e.Size())[:e.Size()]
	_, _ = e.MarshalToSizedBuffer(buffer) // cannot fail, because the buffer has the right size
	return buffer
}

func owner(s *corev1.Service) metav1.OwnerReference {
	return *metav1.NewControllerRef(s, corev1.SchemeGroupVersion.WithKind("Service"))
}
