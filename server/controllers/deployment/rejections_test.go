package deployment_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func (w *world) newest() *appsv1.ReplicaSet {
	w.settle()
	sets := ct.List[*appsv1.ReplicaSet](w.Cluster)
	return sets[slices.IndexFunc(sets, func(rs *appsv1.ReplicaSet) bool { return revisions.IsCurrent(rs, w.get()) })]
}

// endTrial gives the newest ReplicaSet a state, and the annotations of its faults.
func (w *world) endTrial(state guard.State, faults ...string) {
	ct.Edit(w.Cluster, w.newest().Name, func(rs *appsv1.ReplicaSet) {
		rs.Annotations[guard.StateAnnotation] = string(state)
		for _, fault := range faults {
			rs.Annotations[fault] = "true"
		}
	})
}

func (w *world) setChecksum(value string) {
	w.edit(func(d *appsv1.Deployment) { d.Spec.Template.Annotations = map[string]string{"checksum": value} })
}

func (w *world) wantTrial(fault string, isMarked bool) {
	w.t.Helper()
	got := w.newest().Annotations
	if guard.StateOf(got) != guard.Trying || (got[fault] != "") != isMarked {
		w.t.Fatalf("want a trial whose %s is %t, got %v", fault, isMarked, got)
	}
}

func TestARejectedSpecIsRememberedUntilItPasses(t *testing.T) {
	for _, fault := range []string{guard.FailedVisitorsAnnotation, guard.FailedRequestsAnnotation, guard.FailedPodAnnotation} {
		w := newTrial(t)
		w.endTrial(guard.Rejected, fault)
		w.setChecksum("1") // before the controller has seen the rejection
		w.wantTrial(fault, true)

		// Another version rolls out, the history goes, and a client replaces the annotations.
		w.image("v3")
		w.edit(func(d *appsv1.Deployment) { d.Spec.RevisionHistoryLimit = new(int32(0)) })
		w.wantTrial(fault, false)
		w.endTrial(guard.Passed)
		w.wantSizes(map[string]int32{"v3": 3})
		if sets := ct.List[*appsv1.ReplicaSet](w.Cluster); len(sets) != 1 {
			t.Fatalf("%d ReplicaSets are left", len(sets))
		}
		w.edit(guarded)
		w.image("v2")
		w.wantTrial(fault, true)

		w.endTrial(guard.Passed)
		w.wantSizes(map[string]int32{"v2": 3})
		w.setChecksum("2")
		w.wantTrial(fault, false)
	}
}

func TestARollbackNeedsNoTrialAndLiftsNoRejectionOfTheSameSpec(t *testing.T) {
	const fault = guard.FailedRequestsAnnotation
	w := newTrial(t)
	w.setChecksum("good")
	w.endTrial(guard.Passed, fault)
	w.wantSizes(map[string]int32{"v2": 3})
	w.setChecksum("bad")
	w.endTrial(guard.Rejected, fault)
	w.settle()
	w.setChecksum("good")
	if state := guard.StateOf(w.newest().Annotations); state != guard.Passed {
		t.Fatalf("the rollback is %s", state)
	}
	w.setChecksum("bad again")
	w.wantTrial(fault, true)
}

func TestARejectedSpecDoesNotRollOutWhileNoOldPodRuns(t *testing.T) {
	w := newTrial(t)
	w.endTrial(guard.Rejected, guard.FailedRequestsAnnotation)
	w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) })
	w.settle()
	w.setChecksum("1")
	w.wantTrial(guard.FailedRequestsAnnotation, true)
	w.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(2)) })
	w.wantSizes(map[string]int32{"v1": 2, "v2": 1})
}

func TestOnlyTheLatestRejectionsAreInTheStatus(t *testing.T) {
	w := newTrial(t)
	for version := range 12 {
		w.image(fmt.Sprint("bad", version))
		w.endTrial(guard.Rejected, guard.FailedPodAnnotation)
	}
	w.settle()
	w.Idle(w.loops...)
	rejections := slices.DeleteFunc(w.get().Status.Conditions, func(c appsv1.DeploymentCondition) bool {
		return !strings.HasPrefix(string(c.Type), "holt.dev/Rejected-")
	})
	if len(rejections) != 8 || !strings.Contains(rejections[7].Message, w.newest().Name) {
		t.Errorf("got %+v", rejections)
	}
}

func TestGoingBackToTheKeptVersionStartsNoOlderOne(t *testing.T) {
	w := newTrial(t)
	w.setChecksum("kept")
	w.endTrial(guard.Undecided)
	w.wantSizes(map[string]int32{"v2": 3})
	w.setChecksum("bad")
	w.endTrial(guard.Rejected, guard.FailedRequestsAnnotation)
	w.settle()
	w.setChecksum("kept")
	w.wantSizes(map[string]int32{"v2": 3})
}
