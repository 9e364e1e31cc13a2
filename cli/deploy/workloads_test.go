package deploy

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func TestANewPodThatHasCrashedMustOutliveItsLastRun(t *testing.T) {
	s := serving(t, webAndWorker)
	s.addPod("worker", `containerStatuses: [{restartCount: 1,
  lastState: {terminated: {exitCode: 1, startedAt: "2026-01-01T00:00:00Z", finishedAt: "2026-01-01T00:00:04Z"}}}]`)
	live := s.deployment("worker")
	for replacesPods, want := range map[bool]time.Duration{true: 4*time.Second + steady, false: steady} {
		worker := &step{object: live, live: live, replacesPods: replacesPods}
		e := quietExecutor(io.Discard)
		e.Patience = time.Minute
		e.progress = map[*step]*progress{worker: {}}
		o, err := e.track(t.Context(), worker, s.state())
		testkit.Must(t, err)
		if !o.ready || o.steady != want {
			t.Errorf("with new pods: %t, the worker must stay ready for %s, want %s", replacesPods, o.steady, want)
		}
	}
}

func TestADeploySaysThatATrialWasSkipped(t *testing.T) {
	live := parseWorkload(t, "Deployment", "spec: {replicas: 1}, status: {replicas: 1, updatedReplicas: 1, availableReplicas: 1}")
	live.SetAnnotations(map[string]string{guard.Annotation: guard.Automatic})
	current := newObject(apply.ReplicaSet, "shop", "web-2")
	current.SetAnnotations(map[string]string{guard.StateAnnotation: string(guard.Skipped), guard.EvidenceAnnotation: "no room"})
	w := workload{live: live, revisions: []object{current, newObject(apply.ReplicaSet, "shop", "web-1")}}
	o := quietExecutor(io.Discard).observe(t.Context(), &step{action: changes, object: live, live: live, replacesPods: true}, w)
	expect(t, o.evidence, "warning: it has rolled out without a trial: no room")
}

func TestAReadyPodOnTrialIsNoFault(t *testing.T) {
	live := parseWorkload(t, "Deployment", "spec: {replicas: 1}, status: {replicas: 2, updatedReplicas: 1, availableReplicas: 2}")
	live.SetAnnotations(map[string]string{guard.Annotation: "5m"})
	current := newObject(apply.ReplicaSet, "shop", "web-2")
	current.SetAnnotations(map[string]string{guard.StateAnnotation: string(guard.Trying)})
	pod := &corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}}
	w := workload{live: live, revisions: []object{current, newObject(apply.ReplicaSet, "shop", "web-1")}, pods: []*corev1.Pod{pod}}
	e := quietExecutor(io.Discard)
	// A ReplicaSet on trial reports no ready pod, to keep Helm waiting.
	e.Diagnose = func(context.Context, *client.Client, string, string, string) (holtapi.Diagnosis, error) {
		return holtapi.Diagnosis{Findings: []holtapi.Finding{{Severity: holtapi.SeverityError}}}, nil
	}
	if o := e.observe(t.Context(), &step{object: live}, w); o.faulty || o.ready {
		t.Errorf("got %+v", o)
	}
}

func TestOnlyAPlanWithoutTrialsSkipsOne(t *testing.T) {
	for _, skipsTrials := range []bool{false, true} {
		s := serving(t, webAndWorker)
		web := s.deployment("web")
		for revision, state := range map[string]guard.State{"1": guard.Passed, "2": guard.Trying} {
			set := newObject(apply.ReplicaSet, "shop", "web-"+revision)
			set.SetAnnotations(map[string]string{revisions.Annotation: revision, guard.StateAnnotation: string(state)})
			set.SetOwnerReferences([]metav1.OwnerReference{{UID: web.GetUID(), Controller: new(true)}})
			set.Object["spec"] = web.Object["spec"]
			s.objects[keyOf(set)] = set
		}
		tried := &step{object: web, live: web}
		e := s.connect(io.Discard, nil).newExecutor(&plan{stages: [][]*step{{tried}}, skipsTrials: skipsTrials}, "")
		e.Diagnose = quietExecutor(io.Discard).Diagnose
		_, err := e.track(t.Context(), tried, s.state())
		testkit.Must(t, err)
		isPassingPatch := func(u object) bool {
			return u.GetUID() == "patched" && guard.StateOf(u.GetAnnotations()) == guard.Passed
		}
		expect(t, slices.ContainsFunc(e.view.Objects(), isPassingPatch), fmt.Sprint(skipsTrials))
	}
}
