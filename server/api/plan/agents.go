package plan

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
)

// agents stands in for the agents of all nodes. A pod that the plan places becomes ready, and a deleted pod disappears.
// Other pods keep their status, so a broken pod stays broken.
type agents struct {
	before     fsm.View
	endReasons map[types.UID]string // of disrupted pods
}

func newAgents(before fsm.View) *agents { return &agents{before, map[types.UID]string{}} }

func (a *agents) controller() controllers.Controller {
	return controllers.Controller{Name: "agents", Plan: a.plan,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"pods": controllers.Self}}
}

func (a *agents) plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	o, ok := v.Get(key)
	if !ok {
		return p
	}
	pod := o.Value.(*corev1.Pod)
	old := samePod(a.before, o)
	switch {
	case pod.Spec.NodeName == "":
	case pod.DeletionTimestamp != nil:
		if c := podutil.Condition(pod, corev1.DisruptionTarget); c != nil {
			a.endReasons[pod.UID] = c.Reason
		}
		if len(pod.Finalizers) == 0 {
			p.ForceDelete("pods", pod.DeepCopy())
		} else if !podrules.HasEnded(pod) {
			p.UpdateStatus("pods", withStatus(pod, corev1.PodFailed, corev1.ConditionFalse, now))
		}
	case pod.Status.Phase == corev1.PodPending && (old == nil || old.Spec.NodeName == ""):
		p.UpdateStatus("pods", withStatus(pod, corev1.PodRunning, corev1.ConditionTrue, now))
	}
	return p
}

func withStatus(pod *corev1.Pod, phase corev1.PodPhase, ready corev1.ConditionStatus, now time.Time) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.Status.Phase = phase
	podutil.SetCondition(pod, corev1.PodCondition{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	return pod
}

// samePod returns the pod as it is in another view, or nil. A replacement with the same name does not count.
func samePod(v fsm.View, pod *fsm.Object) *corev1.Pod {
	if o, ok := v.Get(pod.Key); ok && o.Value.GetUID() == pod.Value.GetUID() {
		return o.Value.(*corev1.Pod)
	}
	return nil
}
