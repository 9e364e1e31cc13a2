package job

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/podrules/podutil"
)

// writeStatus fills in the current pod counts, and writes the status if it has changed.
func (t *turn) writeStatus() {
	ready := int32(0)
	for _, pod := range t.state.live {
		if podutil.Ready(pod) {
			ready++
		}
	}
	t.next.Active = int32(len(t.state.live))
	t.next.Ready = &ready
	t.next.Terminating = ptr.To(int32(len(t.state.terminating)))
	if equality.Semantic.DeepEqual(&t.job.Status, t.next) {
		return
	}
	j := t.job.DeepCopy()
	j.Status = *t.next
	t.plan.UpdateStatus(resource, j)
	for _, e := range t.events {
		t.plan.Report(resource, t.job, e.eventType, e.reason, e.message)
	}
}

// queueEvent adds an Event that is recorded once the status is written.
func (t *turn) queueEvent(eventType, reason, message string) {
	t.events = append(t.events, event{eventType, reason, message})
}
