package volumeevents

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// Note is an event about an object.
type Note struct {
	Resource string
	About    fsm.Value
	controllers.Event
}

// Tell plans the Event, unless source has already recorded the same one. Plans run repeatedly, and an idle cluster must
// not write anything.
func Tell(v fsm.View, p *controllers.Plan, source string, n Note) {
	namespace := n.About.GetNamespace()
	if namespace == "" {
		namespace = metav1.NamespaceDefault
	}
	if _, exists := v.Get(fsm.Key{Resource: "events", Namespace: namespace, Name: n.Name(source, n.About)}); !exists {
		change := controllers.Change{Verb: controllers.Record, Resource: n.Resource, Object: n.About, Event: n.Event}
		p.Changes = append(p.Changes, change)
	}
}
