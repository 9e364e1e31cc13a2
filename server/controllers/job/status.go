package job

import (
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/podrules/podutil"
)

// writeStatus adds the numbers of pods that are there now, and writes the status if it changed.
func (t *turn) writeStatus() {
	ready := int32(0)
	for _, pod := range t.state.live {
		if podutil.Ready(pod) {
			ready++
		}
	}
	t.next.Active = int32(len(t.state.live))
	t.next.Ready = &ready
	t.next.Terminating = ptr.To(int32(len(t.state.exit)))
	if equality.Semantic.DeepEqual(&t.job.Status, t.next) {
		return
	}
	j := t.job.DeepCopy()
	j.Status = *t.next
	t.plan.UpdateStatus(resource, j)
	for _, e := range t.news {
		t.plan.Report(resource, t.job, e.eventType, e.reason, e.message)
	}
}

// tell notes what users are to read once the status is written.
func (t *turn) tell(eventType, reason, message string) {
	t.news = append(t.news, event{eventType, reason, message})
}
