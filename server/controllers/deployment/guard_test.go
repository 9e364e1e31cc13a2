package deployment_test

import (
	"maps"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/contract/workloads/guard"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func guarded(d *appsv1.Deployment) { d.Annotations = map[string]string{guard.Annotation: "1m"} }

func (w *world) wantSizes(want map[string]int32) {
	w.t.Helper()
	w.settle()
	got := w.sizes()
	maps.DeleteFunc(got, func(_ string, size int32) bool { return size == 0 })
	if !maps.Equal(got, want) {
		w.t.Fatalf("sizes %v, want %v", got, want)
	}
}

func (w *world) judge(image string, state guard.State) {
	ct.Edit(w.Cluster, w.set(image).Name, func(rs *appsv1.ReplicaSet) {
		rs.Annotations[guard.StateAnnotation] = string(state)
		rs.Annotations[guard.EvidenceAnnotation] = "it is broken"
	})
}

// newTrial returns a world in which v2 is being tried beside three pods of v1.
func newTrial(t *testing.T) *world {
	w := newWorld(t, web(3, guarded, surge(intstr.FromInt32(2), intstr.FromInt32(1))))
	w.done("v1", 3)
	w.image("v2")
	w.wantSizes(map[string]int32{"v1": 3, "v2": 1})
	return w
}

func TestAPassedTrialRollsOutAndARollbackNeedsNone(t *testing.T) {
	w := newTrial(t)
	w.judge("v2", guard.Passed)
	w.done("v2", 3)
	w.image("v1")
	w.done("v1", 3)
}

func TestAnUndecidedVersionRollsOutButIsTriedAgain(t *testing.T) {
	w := newTrial(t)
	w.judge("v2", guard.Undecided)
	w.done("v2", 3)
	w.image("v1")
	w.done("v1", 3)
	w.image("v2")
	w.wantSizes(map[string]int32{"v1": 3, "v2": 1})
}

func TestARejectionKeepsTheTemplateAndTheOldPods(t *testing.T) {
	w := newTrial(t)
	w.judge("v2", guard.Rejected)
	w.wantSizes(map[string]int32{"v1": 3})
	if err := w.rolledOut(); err == nil || !strings.Contains(err.Error(), "deadline") {
		t.Errorf("kubectl rollout status would say %v", err)
	}
	if got := w.condition(guard.Condition).Message; got != "Revision 2 was rejected: it is broken." {
		t.Errorf("the condition says %q", got)
	}
	for _, replicas := range []int32{5, 0, 2} {
		w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = &replicas })
		want := map[string]int32{"v1": replicas}
		if replicas == 0 {
			clear(want)
		}
		w.wantSizes(want)
	}
	w.image("v3")
	w.wantSizes(map[string]int32{"v1": 2, "v3": 1})
	if got := w.condition(appsv1.DeploymentProgressing).Reason; got != "ReplicaSetUpdated" {
		t.Errorf("the next trial has the reason %s", got)
	}
	w.image("v2")
	w.wantSizes(map[string]int32{"v1": 2, "v2": 1})
}

func TestRemovingTheGuardEndsARejectionForGood(t *testing.T) {
	w := newTrial(t)
	w.judge("v2", guard.Rejected)
	w.settle()
	w.edit(func(d *appsv1.Deployment) { delete(d.Annotations, guard.Annotation) })
	w.done("v2", 3)
	w.edit(guarded)
	w.done("v2", 3)
}

func TestNoTrialRunsTwoVersionsOfAWorkloadThatStopsFirst(t *testing.T) {
	for _, strategy := range []func(*appsv1.Deployment){recreate, surge(intstr.FromInt32(0), intstr.FromInt32(1))} {
		w := newWorld(t, web(1, guarded, strategy))
		w.done("v1", 1)
		w.image("v2")
		w.done("v2", 1)
	}
}

func TestASkippedTrialRollsOut(t *testing.T) {
	w := newTrial(t)
	w.judge("v2", guard.Skipped)
	w.done("v2", 3)
}

func TestATrialKeepsThePodsThatServeRatherThanThoseOfAStuckRollout(t *testing.T) {
	for _, replicas := range []int32{1, 3} {
		w := newWorld(t, web(replicas, guarded, surge(intstr.FromInt32(1), intstr.FromInt32(0))))
		w.done("v1", replicas)
		w.k.Sick["v2"] = true
		w.image("v2")
		w.settle()
		w.judge("v2", guard.Passed)
		w.wantSizes(map[string]int32{"v1": replicas, "v2": 1})
		w.image("v3")
		w.wantSizes(map[string]int32{"v1": replicas, "v3": 1})
	}
}
