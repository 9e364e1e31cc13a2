package deployment_test

import (
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules/podutil"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/podmove"
)

func mayFinish(d *appsv1.Deployment) {
	d.Spec.Template.Annotations = map[string]string{composepod.MayFinishAnnotation: "true"}
}

func (w *world) upgradeServers() {
	w.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}}, features.List(features.ComposeRules))
	w.loops[1].MarkAll()
	w.settle()
}

func (w *world) activePods() []*corev1.Pod {
	return slices.DeleteFunc(ct.List[*corev1.Pod](w.Cluster), func(pod *corev1.Pod) bool { return !podutil.Active(pod) })
}

// finishOne makes a pod of the present template finish.
func (w *world) finishOne() *corev1.Pod {
	w.t.Helper()
	image := w.get().Spec.Template.Spec.Containers[0].Image
	pods := w.activePods()
	return w.finish(pods[slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.Spec.Containers[0].Image == image })])
}

// finish writes the status with which an agent reports that a pod has finished.
func (w *world) finish(pod *corev1.Pod) *corev1.Pod {
	w.t.Helper()
	ct.EditStatus(w.Cluster, pod.Name, func(pod *corev1.Pod) {
		ct.SetReady(pod, false, w.Time())
		exited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: pod.Spec.Containers[0].Name, State: exited}}
		podutil.SetCondition(pod, corev1.PodCondition{Type: composepod.PodFinishedCondition, Status: corev1.ConditionTrue})
	})
	w.settle()
	return ct.Get[*corev1.Pod](w.Cluster, pod.Name)
}

func (w *world) scale(replicas int32) {
	w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = &replicas })
	w.settle()
}

func (w *world) expectRun(when string, activePods int, hasFinished bool) {
	w.t.Helper()
	d := w.get()
	if got := len(w.activePods()); got != activePods || composepod.HasFinished(d) != hasFinished {
		w.t.Fatalf("%s: %d active pods and finished is %t, want %d and %t", when, got, composepod.HasFinished(d), activePods, hasFinished)
	}
}

func TestFinishedReplicasDoNotRunAgain(t *testing.T) {
	w := newWorld(t, web(2, mayFinish))
	w.upgradeServers()
	first := w.finishOne()
	if first.Status.Phase != corev1.PodSucceeded {
		t.Errorf("the finished pod is %s", first.Status.Phase)
	}
	w.Remove(first)
	w.settle()
	w.expectRun("after the loss of a finished pod", 1, false)

	last := w.finishOne()
	w.expectRun("after both have finished", 0, true)
	s := w.get().Status
	if s.Replicas != 2 || s.UpdatedReplicas != 2 || s.AvailableReplicas != 2 {
		t.Errorf("kubectl rollout status would wait: %+v", s)
	}
	w.scale(0)
	w.expectRun("after a stop", 0, true)
	w.scale(2)
	w.expectRun("after a start", 0, true)
	ct.Get[*corev1.Pod](w.Cluster, last.Name) // its log stays readable
	w.scale(3)
	w.expectRun("with one more replica", 1, false)
}

func TestEachChangeOfTheTemplateRunsAFinishedDeploymentAgain(t *testing.T) {
	for name, strategy := range map[string]func(*appsv1.Deployment){"rolling": func(*appsv1.Deployment) {}, "recreate": recreate} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, web(1, mayFinish, strategy))
			w.k.Sick["v2"] = true // it finishes without ever being ready
			w.k.Sick["broken"] = true
			w.upgradeServers()
			w.finishOne()
			for _, image := range []string{"v2", "v1", "broken", "v1"} {
				w.image(image)
				w.settle()
				w.expectRun("with "+image, 1, false)
				if pods := ct.List[*corev1.Pod](w.Cluster); len(pods) != 1 || pods[0].Spec.Containers[0].Image != image {
					t.Fatalf("with %s, there are %d pods", image, len(pods))
				}
				if image != "broken" {
					w.finishOne()
					w.expectRun("after "+image, 0, true)
				}
			}
		})
	}
}

func TestANewVersionThatFinishesStopsTheOldOne(t *testing.T) {
	w := newWorld(t, web(1, mayFinish))
	w.k.Sick["v2"] = true
	w.upgradeServers()
	w.image("v2")
	w.settle()
	w.finishOne()
	w.expectRun("after v2", 0, true)
}

func TestAFinishCountsOnlyOnceAllServersKnowTheRule(t *testing.T) {
	w := newWorld(t, web(1, mayFinish))
	w.settle()
	w.finishOne()
	w.expectRun("during the upgrade", 1, false)
	w.upgradeServers()
	w.expectRun("after the upgrade", 0, true)
}

func TestAReplicaThatFinishesDuringAMoveStopsOnlyItsOwnStandIn(t *testing.T) {
	w := newWorld(t, web(2, mayFinish))
	w.upgradeServers()
	original := w.activePods()[0]
	other := w.activePods()[1]
	ct.Edit(w.Cluster, original.Name, func(pod *corev1.Pod) { *pod = *podmove.Start(pod, podmove.Rebalancing, w.Time()) })
	w.settle()
	w.expectRun("during the move", 3, false)
	// An unready pod would be the first choice of a ReplicaSet that scales down.
	w.k.Sick[other.Spec.Containers[0].Image] = true
	ct.EditStatus(w.Cluster, other.Name, func(pod *corev1.Pod) { ct.SetReady(pod, false, w.Time()) })
	w.finish(original)
	if pods := w.activePods(); len(pods) != 1 || pods[0].UID != other.UID {
		t.Errorf("%d pods are active, and should be only the replica that is still working", len(pods))
	}
}
