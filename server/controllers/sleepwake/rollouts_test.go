package sleepwake_test

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestChangesWakeAnApp(t *testing.T) {
	forBothKinds(t, func(w *world) {
		w.reach(appsleep.Asleep)
		w.setImage("v2")
		w.settle()
		w.wantPods("v2 v2")
		w.reach(appsleep.Asleep)
		w.scale(1)
		w.settle()
		w.wantPods("v2")
		w.reach(appsleep.Asleep)
		w.edit(func(meta *metav1.ObjectMeta, _ *int32, _ *corev1.PodTemplateSpec) {
			delete(meta.Annotations, appsleep.Annotation)
		})
		w.settle()
		w.wantPods("v2")
		w.wantPhase("", "")
	})
}

func TestABadUpdateOfASleepingStatefulSetLeavesTheOldVersionServing(t *testing.T) {
	for _, policy := range []appsv1.PodManagementPolicyType{appsv1.OrderedReadyPodManagement, appsv1.ParallelPodManagement} {
		set := newStatefulSet()
		set.Spec.Replicas = new(int32(3))
		set.Spec.PodManagementPolicy = policy
		inWorld(t, set, func(w *world) {
			w.reach(appsleep.Asleep)
			w.kubelet.Sick = map[string]bool{"bad": true}
			w.setImage("bad")
			w.settle()
			w.wantPods("bad v1 v1")
			w.Remove(ct.Get[*corev1.Pod](w.Cluster, "web-2")) // as in Kubernetes, a fix does not replace a pod that is not ready
			w.setImage("v2")
			w.settle()
			w.wantPods("v2 v2 v2")
		})
	}
}

func TestAnUpdateOfASleepingStatefulSetWhoseOldVersionCannotStart(t *testing.T) {
	for _, policy := range []appsv1.PodManagementPolicyType{appsv1.OrderedReadyPodManagement, appsv1.ParallelPodManagement} {
		set := newStatefulSet()
		set.Spec.Replicas = new(int32(3))
		set.Spec.PodManagementPolicy = policy
		inWorld(t, set, func(w *world) {
			w.reach(appsleep.Asleep)
			w.kubelet.Missing = map[string]bool{"v1": true}
			w.setImage("v2")
			w.runUntil(appsleep.Awake, appsleep.MaxWait+time.Second)
			w.wantPods("v2 v2 v2")
		})
	}
}

func TestQuickBadUpdatesOfASleepingDeploymentLeaveTheOldVersionServing(t *testing.T) {
	for name, images := range map[string][]string{
		"in a row":          {"x1", "x2", "x3"},
		"around a rollback": {"x1", "v1", "x2", "x3"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, newDeployment(), func(w *world) {
				w.reach(appsleep.Asleep)
				w.kubelet.Missing = map[string]bool{"v1": true} // it takes a while to start
				for _, image := range images {
					w.kubelet.Sick[image] = image != "v1"
					w.setImage(image)
					w.runUntil(appsleep.Awake, time.Second)
				}
				w.kubelet.Missing = nil
				w.settle()
				w.wantPods("v1 v1 x3")
			})
		})
	}
}

func TestRecreateDoesNotStartTheOldVersion(t *testing.T) {
	d := newDeployment()
	d.Spec.Strategy.Type = appsv1.RecreateDeploymentStrategyType
	inWorld(t, d, func(w *world) {
		w.reach(appsleep.Asleep)
		w.forbidPods("v1")
		w.setImage("v2")
		w.loops[0].Step()
		w.loops[2].Step()
		w.settle()
		w.wantPods("v2 v2")
	})
}

func TestALongSleepExceedsNoDeadline(t *testing.T) {
	inWorld(t, newDeployment(), func(w *world) {
		wantTrue := func(conditionType appsv1.DeploymentConditionType) {
			for _, c := range ct.Get[*appsv1.Deployment](w.Cluster, "web").Status.Conditions {
				if c.Type == conditionType && c.Status != corev1.ConditionTrue {
					t.Errorf("in the phase %s: %+v", w.app().Status.Phase, c)
				}
			}
		}
		w.reach(appsleep.Asleep)
		w.runUntil(appsleep.Awake, 24*time.Hour)
		wantTrue(appsv1.DeploymentAvailable)
		w.kubelet.Sick["v2"] = true
		w.setImage("v2")
		w.runUntil(appsleep.Asleep, 5*time.Minute)
		w.wantPods("v1 v1 v2")
		wantTrue(appsv1.DeploymentProgressing)
	})
}

func TestAGuardTriesAVersionThatIsDeployedDuringTheSleep(t *testing.T) {
	d := newDeployment()
	d.Annotations[guard.Annotation] = "1m"
	inWorld(t, d, func(w *world) {
		judge := func(state guard.State) {
			for _, rs := range ct.List[*appsv1.ReplicaSet](w.Cluster) {
				if rs.Spec.Template.Spec.Containers[0].Image == "v2" {
					ct.Edit(w.Cluster, rs.Name, func(rs *appsv1.ReplicaSet) { rs.Annotations[guard.StateAnnotation] = string(state) })
				}
			}
		}
		w.reach(appsleep.Asleep)
		w.setImage("v2")
		w.runUntil(appsleep.FallingAsleep, 2*idleTime)
		w.wantPods("v1 v1 v2")

		judge(guard.Rejected)
		w.reach(appsleep.Asleep)
		w.requestWake()
		w.settle()
		w.wantPods("v1 v1")

		w.reach(appsleep.Asleep)
		judge(guard.Trying)
		w.settle()
		w.wantPods("v1 v1 v2")
	})
}

func editService(change func(*corev1.Service)) func(*world) {
	return func(w *world) { ct.Edit(w.Cluster, "web", change) }
}
