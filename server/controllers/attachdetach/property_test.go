package attachdetach_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

var bothNodes = []string{"n1", "n2"}

// race runs agents, an attacher and users between a plan and its write. Agents act on pods that may be gone already.
type race struct {
	*world
	t      *rapid.T
	pods   int
	staged map[string]bool
	// unused is since when no pod's object has been on the node.
	unused map[string]time.Time
	// overdue says that the node was not ready at a time when it had been without a pod for 6 minutes.
	overdue map[string]bool
}

// agent takes the next step towards a staged volume.
func (r *race) agent(node string) {
	if !slices.Contains(ct.Get[*corev1.Node](r.Cluster, node).Status.VolumesInUse, volumeName) {
		r.inUse(node, volumeName)
	} else if a, ok := r.attachment(node); ok && attachment.Usable(a) {
		r.staged[node] = true
	}
}

func (r *race) podsOn(node string) []*corev1.Pod {
	return slices.DeleteFunc(ct.List[*corev1.Pod](r.Cluster), func(p *corev1.Pod) bool { return p.Spec.NodeName != node })
}

// disturb lets everybody but the controller act a few times.
func (r *race) disturb() {
	for range rapid.IntRange(0, 4).Draw(r.t, "actions") {
		node := rapid.SampledFrom(bothNodes).Draw(r.t, "node")
		switch rapid.SampledFrom([]string{"schedule", "delete", "attacher", "stage", "unstage", "health", "wait"}).Draw(r.t, "action") {
		case "schedule":
			r.pods++
			r.Create(podWith(fmt.Sprint("p", r.pods), node, "data"))
		case "delete":
			for _, pod := range r.podsOn(node) {
				r.Remove(pod)
				r.unused[node] = r.Now
			}
		case "attacher":
			r.attacher(node)
		case "stage":
			r.agent(node)
			r.agent(node)
		case "unstage":
			r.staged[node] = false
			r.inUse(node)
		case "health":
			r.ready(node, rapid.SampledFrom([]corev1.ConditionStatus{corev1.ConditionTrue, corev1.ConditionUnknown}).Draw(r.t, "ready"))
		case "wait":
			r.Now = r.Now.Add(4 * time.Minute)
		}
	}
}

// step plans, lets others act, and writes the stale plan.
func (r *race) step() {
	for _, node := range bothNodes {
		ready := ct.Get[*corev1.Node](r.Cluster, node).Status.Conditions[0].Status == corev1.ConditionTrue
		r.overdue[node] = !ready && len(r.podsOn(node)) == 0 && r.Now.Sub(r.unused[node]) >= 6*time.Minute
	}
	plan := r.loop.Plan
	r.loop.Plan = func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
		p := plan(v, key, now)
		if key.Resource == volumeutil.Volumes {
			r.disturb()
			r.Writer.Write(context.Background(), "test", p.Changes)
			p.Changes = nil
		}
		return p
	}
	r.loop.MarkAll()
	r.loop.Step()
	r.loop.Plan = plan
}

func (r *race) check() {
	if all := ct.List[*storagev1.VolumeAttachment](r.Cluster); len(all) > 1 {
		r.t.Fatalf("attached twice: %+v", all)
	}
	for _, node := range bothNodes {
		if a, ok := r.attachment(node); r.staged[node] && (!ok || a.DeletionTimestamp != nil) {
			if !r.overdue[node] {
				r.t.Fatalf("detached from %s while staged", node)
			}
			r.staged[node] = false // the driver cuts the node off
		}
	}
}

func TestAVolumeIsNeverAttachedTwiceNorDetachedInUse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &race{world: newWorld(t, corev1.ReadWriteOnce), t: t,
			staged: map[string]bool{}, unused: map[string]time.Time{}, overdue: map[string]bool{}}
		for range 30 {
			if rapid.IntRange(0, 15).Draw(t, "election") == 15 {
				r.elect()
			}
			r.step()
			r.check()
		}
		for _, node := range bothNodes { // in the end the volume reaches a pod that is the only user
			for _, pod := range r.podsOn(node) {
				r.Remove(pod)
			}
			r.inUse(node)
		}
		r.start("last", "n2")
		r.attacher("n1")
		r.attacher("n2")
		r.settle()
		r.want("n2")
	})
}
