package diagnosis

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
)

// may reports whether the caller may get the object, or list the resource if name is empty. If not, it records that as
// not checked.
func (v visit) may(resource, namespace, name string) bool {
	verb := "get"
	what := label(resource, name)
	if name == "" {
		verb = "list"
		what = holtapi.GroupResource(resource).Resource
	}
	if v.May == nil || v.May(verb, fsm.Key{Resource: resource, Namespace: namespace, Name: name}) {
		return true
	}
	if namespace != "" {
		what += " in " + namespace
	}
	v.unchecked("%s, which you are not allowed to %s", what, verb)
	return false
}

// read returns the visit's object, or nil if it does not exist. allowed is false if the caller may not know that.
func read[T fsm.Value](v visit) (obj T, allowed bool) {
	if !v.may(v.key.Resource, v.key.Namespace, v.key.Name) {
		return obj, false
	}
	if o, ok := v.View.Get(v.key); ok {
		obj, _ = o.Value.(T)
	}
	return obj, true
}

// list returns the objects of the visit's namespace, if the caller may list them.
func list[T fsm.Value](v visit, resource string) (all []T, allowed bool) {
	if !v.may(resource, v.key.Namespace, "") {
		return nil, false
	}
	for o := range v.View.List(resource, v.key.Namespace) {
		all = append(all, o.Value.(T))
	}
	return all, true
}

// controlled returns the objects that an owner controls, newest first, if the caller may list them.
func controlled[T fsm.Value](v visit, resource string, owner metav1.Object) (all []T) {
	if !v.may(resource, owner.GetNamespace(), "") {
		return nil
	}
	for o := range v.View.ByIndex("", kinds.ByOwner, string(owner.GetUID())) {
		if obj, ok := o.Value.(T); ok && o.Namespace == owner.GetNamespace() && metav1.IsControlledBy(obj, owner) {
			all = append(all, obj)
		}
	}
	slices.SortFunc(all, func(a, b T) int {
		return cmp.Or(b.GetCreationTimestamp().Compare(a.GetCreationTimestamp().Time), cmp.Compare(a.GetName(), b.GetName()))
	})
	return all
}

// lastEvent returns the object's newest Event with one of the reasons, or with any reason if no reason is given.
func (v visit) lastEvent(obj metav1.Object, reasons ...string) *corev1.Event {
	return v.lastMatchingEvent(obj, func(e *corev1.Event) bool { return len(reasons) == 0 || slices.Contains(reasons, e.Reason) })
}

func (v visit) lastMatchingEvent(obj metav1.Object, matches func(*corev1.Event) bool) (last *corev1.Event) {
	namespace := obj.GetNamespace()
	if !v.may("events", namespace, "") {
		return nil
	}
	if v.events == nil {
		v.events = map[string]map[types.UID][]*corev1.Event{}
	}
	if v.events[namespace] == nil {
		v.events[namespace] = map[types.UID][]*corev1.Event{}
		for o := range v.View.List("events", namespace) {
			e := o.Value.(*corev1.Event)
			v.events[namespace][e.InvolvedObject.UID] = append(v.events[namespace][e.InvolvedObject.UID], e)
		}
	}
	for _, e := range v.events[namespace][obj.GetUID()] {
		if matches(e) && (last == nil || newer(e, last)) {
			last = e
		}
	}
	return last
}

// newer reports whether a is newer than b. Timestamps have only whole seconds, so the resource version breaks ties.
func newer(a, b *corev1.Event) bool {
	return cmp.Or(a.LastTimestamp.Compare(b.LastTimestamp.Time), len(a.ResourceVersion)-len(b.ResourceVersion),
		cmp.Compare(a.ResourceVersion, b.ResourceVersion)) > 0
}
