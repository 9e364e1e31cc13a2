package summary

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
)

// Selector finds the apps behind the Services of one view.
type Selector struct {
	view    fsm.View
	indexed map[string]bool          // by namespace
	byLabel map[string][]*fsm.Object // by kinds.SelectorValue
	found   map[fsm.Key][]fsm.Key
}

// NewSelector returns a Selector for the view. It indexes a namespace's workloads on first use.
func NewSelector(v fsm.View) *Selector {
	return &Selector{v, map[string]bool{}, map[string][]*fsm.Object{}, map[fsm.Key][]fsm.Key{}}
}

// Apps returns the apps that a Service selects. If it selects nothing, Apps returns the workload with the same name,
// so that the app's screen can point out the wrong selector.
func (s *Selector) Apps(service fsm.Key) []fsm.Key {
	if found, known := s.found[service]; known {
		return found
	}
	if o, ok := s.view.Get(service); ok {
		if selector := o.Value.(*corev1.Service).Spec.Selector; len(selector) > 0 {
			s.found[service] = s.find(service, selector)
		}
	}
	return s.found[service]
}

// App returns the first of Apps, or the zero key.
func (s *Selector) App(service fsm.Key) fsm.Key { return cmp.Or(s.Apps(service)...) }

func (s *Selector) find(service fsm.Key, set labels.Set) (found []fsm.Key) {
	s.index(service.Namespace)
	var lists [][]*fsm.Object
	for key, value := range set {
		lists = append(lists, s.byLabel[kinds.SelectorValue(service.Namespace, key, value)])
	}
	selector := labels.SelectorFromValidatedSet(set)
	for _, o := range slices.MinFunc(lists, func(a, b []*fsm.Object) int { return len(a) - len(b) }) {
		if selector.Matches(labels.Set(apps.Template(o.Value).Labels)) {
			found = append(found, o.Key)
		}
	}
	if found != nil {
		return found
	}
	for o := range kinds.SelectedPods(s.view, service.Namespace, selector) { // single pods, and labels that no template has
		found = append(found, apps.Of(s.view, o))
	}
	for _, k := range holtapi.AppKinds {
		if o, ok := s.view.Get(fsm.Key{Resource: k.Resource, Namespace: service.Namespace, Name: service.Name}); ok && found == nil {
			found = append(found, apps.Of(s.view, o))
		}
	}
	return slices.Compact(found)
}

func (s *Selector) index(namespace string) {
	if s.indexed[namespace] {
		return
	}
	s.indexed[namespace] = true
	for _, resource := range []string{"deployments.apps", "statefulsets.apps", "daemonsets.apps"} {
		for o := range s.view.List(resource, namespace) {
			for key, value := range apps.Template(o.Value).Labels {
				label := kinds.SelectorValue(namespace, key, value)
				s.byLabel[label] = append(s.byLabel[label], o)
			}
		}
	}
}
