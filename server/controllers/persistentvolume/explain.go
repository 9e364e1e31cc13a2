package persistentvolume

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/selectednode"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Obstacle returns the Event by which the controller explains an unbound claim, or the zero Event if the claim makes progress.
// For a claim that waits for a pod, it returns the refusal that would follow the choice of a node.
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

func firstEvent(v fsm.View, c *corev1.PersistentVolumeClaim, now time.Time) controllers.Event {
	var p controllers.Plan
	events := recorder{&p, fsm.New(fsm.NewSchema(nil), 1).View()} // a plan leaves out the Events that the recorder's view has
	(&binder{plan: &p, view: v, now: now, events: events, provisioner: provisioner{&p, v, now, events}}).claim(c)
	for _, change := range p.Changes {
		if change.Verb == controllers.Record && !change.IfDone {
			return change.Event
		}
	}
	return controllers.Event{}
}
