package persistentvolume

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Obstacle returns the Event that explains why a claim is unbound, or the zero Event if the claim is making progress. For
// a claim that is waiting for a pod, it returns the error that would occur once a node is selected.
func Obstacle(v fsm.View, c *corev1.PersistentVolumeClaim, now time.Time) controllers.Event {
	if c.Annotations[selectednode.Annotation] == "" && volumeutil.Delayed(v, c) && volumeutil.Best(c, volumeutil.All(v), false) == nil {
		for node := range v.List("nodes", "") {
			if node.Value.GetAnnotations()[localvolume.PathAnnotation] == "" {
				continue
			}
			placed := c.DeepCopy()
			volumeutil.Annotate(placed, selectednode.Annotation, node.Name)
			if e := firstEvent(v, placed, now); e.Type == corev1.EventTypeWarning {
				return e
			}
			break
		}
	}
	return firstEvent(v, c, now)
}

// firstEvent plans the claim without applying the plan, and returns the first Event that does not depend on a write.
func firstEvent(v fsm.View, c *corev1.PersistentVolumeClaim, now time.Time) controllers.Event {
	var p controllers.Plan
	// The recorder skips Events that exist in its view, so it gets an empty view.
	emptyView := fsm.New(fsm.NewSchema(nil), 1).View()
	events := recorder{&p, emptyView}
	b := &binder{plan: &p, view: v, now: now, events: events, provisioner: provisioner{&p, v, now, events}}
	b.claim(c)

	for _, change := range p.Changes {
		if change.Verb == controllers.Record && !change.IfDone {
			return change.Event
		}
	}
	return controllers.Event{}
}
