package job_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/podrules/podutil"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/job"
)

// world runs one job.
type world struct {
	*ct.Cluster
	t    ct.TB
	loop *ct.Loop
	k    *ct.Kubelet
}

func newWorld(t ct.TB, change func(*batchv1.JobSpec)) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	template := ct.Template(nil, "app")
	template.Spec.RestartPolicy = corev1.RestartPolicyNever
	j := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "sum"}, Spec: batchv1.JobSpec{Template: template}}
	change(&j.Spec)
	c.Create(ct.Node("n1", 100, c.Now), j)
	w := &world{c, t, c.Loop(job.New()), c.Kubelet("n1")}
	w.settle()
	return w
}

func (w *world) settle() {
	w.t.Helper()
	w.Settle(w.k, w.loop)
	w.Idle(w.loop)
}

func (w *world) pass(d time.Duration) {
	w.t.Helper()
	w.Now = w.Now.Add(d)
	w.settle()
}

func (w *world) job() *batchv1.Job { return ct.Get[*batchv1.Job](w.Cluster, "sum") }

func (w *world) active() (pods []*corev1.Pod) {
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if podutil.Active(p) {
			pods = append(pods, p)
		}
	}
	return pods
}

// at is the active pod of an index.
func (w *world) at(index int) *corev1.Pod {
	w.t.Helper()
	for _, p := range w.active() {
		if p.Annotations[batchv1.JobCompletionIndexAnnotation] == fmt.Sprint(index) {
			return p
		}
	}
	w.t.Fatalf("no active pod has index %d", index)
	return nil
}

// end has a pod's container end with the code.
func (w *world) end(p *corev1.Pod, code int32) {
	w.t.Helper()
	ct.EditStatus(w.Cluster, p.Name, func(p *corev1.Pod) {
		p.Status.Phase = corev1.PodSucceeded
		if code != 0 {
			p.Status.Phase = corev1.PodFailed
		}
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "c", State: corev1.ContainerState{
			Terminated: &corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: metav1.NewTime(w.Now)}}}}
		ct.SetReady(p, false, w.Now)
	})
}

func (w *world) endAll(code int32) {
	w.t.Helper()
	for _, p := range w.active() {
		w.end(p, code)
	}
	w.settle()
}

// is checks the counters, and the conditions that are true with their reasons.
func (w *world) is(active, succeeded, failed int32, conditions ...string) {
	w.t.Helper()
	s := w.job().Status
	var have []string
	for _, c := range s.Conditions {
		if c.Status == corev1.ConditionTrue {
			have = append(have, string(c.Type)+":"+c.Reason)
		}
	}
	if s.Active != active || s.Succeeded != succeeded || s.Failed != failed || !slices.Equal(have, conditions) {
		w.t.Fatalf("active %d, succeeded %d, failed %d, %v; want %d, %d, %d, %v", s.Active, s.Succeeded, s.Failed, have,
			active, succeeded, failed, conditions)
	}
	if len(s.UncountedTerminatedPods.Succeeded)+len(s.UncountedTerminatedPods.Failed) > 0 && len(conditions) > 1 {
		w.t.Fatalf("ended with uncounted pods: %+v", s.UncountedTerminatedPods)
	}
}

var (
	completed = []string{"SuccessCriteriaMet:CompletionsReached", "Complete:CompletionsReached"}
	exceeded  = []string{"FailureTarget:BackoffLimitExceeded", "Failed:BackoffLimitExceeded"}
)

func sized(parallelism, completions int32) func(*batchv1.JobSpec) {
	return func(s *batchv1.JobSpec) {
		s.Parallelism = &parallelism
		s.Completions = &completions
	}
}

func indexed(parallelism, completions int32, more ...func(*batchv1.JobSpec)) func(*batchv1.JobSpec) {
	return func(s *batchv1.JobSpec) {
		sized(parallelism, completions)(s)
		s.CompletionMode = ptr.To(batchv1.IndexedCompletion)
		for _, change := range more {
			change(s)
		}
	}
}

func TestRunsToCompletion(t *testing.T) {
	w := newWorld(t, sized(2, 3))
	w.is(2, 0, 0)
	if s := w.job().Status; *s.Ready != 2 || s.StartTime == nil {
		t.Fatalf("status %+v", s)
	}
	w.end(w.active()[0], 0)
	w.settle()
	w.is(2, 1, 0)
	w.endAll(0)
	w.is(0, 3, 0, completed...)
	if s := w.job().Status; s.CompletionTime == nil {
		t.Fatal("no completion time")
	}
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if len(p.Finalizers) > 0 {
			t.Errorf("%s keeps its finalizers %v", p.Name, p.Finalizers)
		}
	}
}

// A work queue is done when one pod has succeeded and the others have ended.
func TestWorkQueue(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) { s.Parallelism = ptr.To[int32](3) })
	w.is(3, 0, 0)
	w.end(w.active()[0], 0)
	w.settle()
	w.is(2, 1, 0)
	w.end(w.active()[0], 1)
	w.settle()
	w.is(1, 1, 1)
	w.endAll(0)
	w.is(0, 2, 1, completed...)
}

func TestBackoff(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) { s.BackoffLimit = ptr.To[int32](2) })
	for i, pause := range []time.Duration{10 * time.Second, 20 * time.Second} {
		w.endAll(1)
		w.is(0, 0, int32(i)+1)
		w.pass(pause - time.Second)
		w.is(0, 0, int32(i)+1)
		w.pass(time.Second)
		w.is(1, 0, int32(i)+1)
	}
	w.endAll(1)
	w.is(0, 0, 3, exceeded...)
}

func TestFailureStopsTheOthers(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) {
		sized(3, 3)(s)
		s.BackoffLimit = ptr.To[int32](0)
	})
	w.k.Slow = true
	w.end(w.active()[0], 1)
	w.settle()
	w.is(0, 0, 3, exceeded[0])
	w.k.Slow = false
	w.settle()
	w.is(0, 0, 3, exceeded...)
}

func TestDeadline(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) { s.ActiveDeadlineSeconds = ptr.To[int64](60) })
	w.pass(59 * time.Second)
	w.is(1, 0, 0)
	w.pass(time.Second)
	w.is(0, 0, 1, "FailureTarget:DeadlineExceeded", "Failed:DeadlineExceeded")
}

func TestSuspend(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) {
		sized(2, 4)(s)
		s.Suspend = ptr.To(true)
		s.ActiveDeadlineSeconds = ptr.To[int64](60)
	})
	w.is(0, 0, 0, "Suspended:JobSuspended")
	if w.job().Status.StartTime != nil {
		t.Fatal("a suspended job has started")
	}
	w.pass(time.Hour)
	resume := func(suspend bool) {
		ct.Edit(w.Cluster, "sum", func(j *batchv1.Job) { j.Spec.Suspend = &suspend })
		w.settle()
	}
	resume(false)
	w.is(2, 0, 0)
	w.end(w.active()[0], 0)
	w.settle()
	w.Now = w.Now.Add(30 * time.Second)
	resume(true)
	w.is(0, 1, 0, "Suspended:JobSuspended") // what was stopped has not failed
	w.Now = w.Now.Add(time.Hour)
	resume(false)
	w.is(2, 1, 0)
	w.endAll(0)
	w.endAll(0)
	w.is(0, 4, 0, completed...)
}

func TestIndexed(t *testing.T) {
	w := newWorld(t, indexed(3, 5))
	for i := range 3 {
		p := w.at(i)
		if p.Spec.Hostname != fmt.Sprintf("sum-%d", i) || p.Labels[batchv1.JobCompletionIndexAnnotation] != fmt.Sprint(i) ||
			!strings.HasPrefix(p.Name, fmt.Sprintf("sum-%d-", i)) {
			t.Errorf("index %d: pod %s, hostname %s, labels %v", i, p.Name, p.Spec.Hostname, p.Labels)
		}
		if env := p.Spec.Containers[0].Env; len(env) != 1 || env[0].Name != "JOB_COMPLETION_INDEX" {
			t.Errorf("environment %v", env)
		}
	}
	w.end(w.at(0), 0)
	w.end(w.at(2), 0)
	w.settle()
	if s := w.job().Status; s.CompletedIndexes != "0,2" || s.Active != 3 {
		t.Fatalf("status %+v", s)
	}
	w.endAll(0)
	w.is(0, 5, 0, completed...)
	if s := w.job().Status; s.CompletedIndexes != "0-4" {
		t.Fatalf("completed indexes %q", s.CompletedIndexes)
	}
}

func TestBackoffLimitPerIndex(t *testing.T) {
	w := newWorld(t, indexed(2, 2, func(s *batchv1.JobSpec) { s.BackoffLimitPerIndex = ptr.To[int32](1) }))
	w.end(w.at(0), 1)
	w.settle()
	w.is(1, 0, 0) // counted once its replacement knows of it
	w.pass(10 * time.Second)
	w.is(2, 0, 1)
	if got := w.at(0).Annotations[batchv1.JobIndexFailureCountAnnotation]; got != "1" {
		t.Fatalf("failure count %q", got)
	}
	w.end(w.at(0), 1)
	w.end(w.at(1), 0)
	w.settle()
	w.is(0, 1, 2, "FailureTarget:FailedIndexes", "Failed:FailedIndexes")
	if s := w.job().Status; s.CompletedIndexes != "1" || *s.FailedIndexes != "0" {
		t.Fatalf("completed %q, failed %q", s.CompletedIndexes, *s.FailedIndexes)
	}
}

func TestMaxFailedIndexes(t *testing.T) {
	w := newWorld(t, indexed(4, 4, func(s *batchv1.JobSpec) {
		s.BackoffLimitPerIndex = ptr.To[int32](0)
		s.MaxFailedIndexes = ptr.To[int32](1)
	}))
	w.end(w.at(0), 1)
	w.settle()
	w.is(3, 0, 1)
	w.end(w.at(1), 1)
	w.settle()
	w.is(0, 0, 4, "FailureTarget:MaxFailedIndexesExceeded", "Failed:MaxFailedIndexesExceeded")
	if got := *w.job().Status.FailedIndexes; got != "0,1" {
		t.Fatalf("failed indexes %q", got)
	}
}

func exitRule(action batchv1.PodFailurePolicyAction, code int32) func(*batchv1.JobSpec) {
	return func(s *batchv1.JobSpec) {
		s.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{Action: action,
			OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{
				Operator: batchv1.PodFailurePolicyOnExitCodesOpIn, Values: []int32{code}}}}}
	}
}

func TestFailurePolicyFailsTheJob(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) {
		sized(2, 2)(s)
		exitRule(batchv1.PodFailurePolicyActionFailJob, 42)(s)
	})
	p := w.active()[0]
	w.end(p, 42)
	w.settle()
	w.is(0, 0, 2, "FailureTarget:PodFailurePolicy", "Failed:PodFailurePolicy")
	want := fmt.Sprintf("Container c for pod default/%s failed with exit code 42 matching FailJob rule at index 0", p.Name)
	if got := w.job().Status.Conditions[1].Message; got != want {
		t.Fatalf("message %q, want %q", got, want)
	}
}

func TestFailurePolicyIgnores(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) {
		s.BackoffLimit = ptr.To[int32](0)
		exitRule(batchv1.PodFailurePolicyActionIgnore, 42)(s)
	})
	w.endAll(42)
	w.is(0, 0, 0)
	w.pass(10 * time.Second)
	w.is(1, 0, 0)
	w.endAll(0)
	w.is(0, 1, 0, completed...)
}

func TestFailurePolicyFailsTheIndex(t *testing.T) {
	w := newWorld(t, indexed(2, 2, func(s *batchv1.JobSpec) {
		s.BackoffLimitPerIndex = ptr.To[int32](5)
		exitRule(batchv1.PodFailurePolicyActionFailIndex, 42)(s)
	}))
	w.end(w.at(1), 42)
	w.settle()
	w.is(1, 0, 1)
	w.endAll(0)
	w.is(0, 1, 1, "FailureTarget:FailedIndexes", "Failed:FailedIndexes")
}

func TestSuccessPolicy(t *testing.T) {
	for name, test := range map[string]struct {
		rule batchv1.SuccessPolicyRule
		end  []int
	}{
		"indexes":          {batchv1.SuccessPolicyRule{SucceededIndexes: ptr.To("1,2")}, []int{2, 1}},
		"count":            {batchv1.SuccessPolicyRule{SucceededCount: ptr.To[int32](2)}, []int{0, 3}},
		"count of indexes": {batchv1.SuccessPolicyRule{SucceededIndexes: ptr.To("1-3"), SucceededCount: ptr.To[int32](1)}, []int{0, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, indexed(4, 4, func(s *batchv1.JobSpec) {
				s.SuccessPolicy = &batchv1.SuccessPolicy{Rules: []batchv1.SuccessPolicyRule{test.rule}}
			}))
			w.end(w.at(test.end[0]), 0)
			w.settle()
			w.is(3, 1, 0)
			w.end(w.at(test.end[1]), 0)
			w.settle()
			w.is(0, 2, 0, "SuccessCriteriaMet:SuccessPolicy", "Complete:SuccessPolicy")
		})
	}
}

func TestReplacesWhatTerminates(t *testing.T) {
	for _, policy := range []batchv1.PodReplacementPolicy{batchv1.TerminatingOrFailed, batchv1.Failed} {
		w := newWorld(t, func(s *batchv1.JobSpec) { s.PodReplacementPolicy = &policy })
		w.k.Slow = true
		w.Delete(w.active()[0])
		w.settle()
		s := w.job().Status
		if got := len(w.active()); got != 0 || *s.Terminating != 1 {
			t.Fatalf("%s: %d active pods, terminating %d", policy, got, *s.Terminating)
		}
		w.pass(15 * time.Second)
		if got := len(w.active()); (policy == batchv1.TerminatingOrFailed) != (got == 1) {
			t.Fatalf("%s: %d active pods after the pause", policy, got)
		}
	}
}

func TestAdoptsAndReleases(t *testing.T) {
	w := newWorld(t, sized(1, 1))
	name := w.active()[0].Name
	ct.Edit(w.Cluster, name, func(p *corev1.Pod) { p.OwnerReferences = nil })
	w.settle()
	if p := ct.Get[*corev1.Pod](w.Cluster, name); !metav1.IsControlledBy(p, w.job()) || len(p.Finalizers) != 1 {
		t.Fatalf("not adopted: %v %v", p.OwnerReferences, p.Finalizers)
	}
	ct.Edit(w.Cluster, name, func(p *corev1.Pod) { p.Labels = nil })
	w.settle()
	if p := ct.Get[*corev1.Pod](w.Cluster, name); len(p.OwnerReferences) != 0 || len(p.Finalizers) != 0 {
		t.Fatalf("not released: %v %v", p.OwnerReferences, p.Finalizers)
	}
}

func TestFreesThePodsOfADeletedJob(t *testing.T) {
	w := newWorld(t, sized(2, 2))
	w.Remove(w.job())
	w.settle()
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if len(p.Finalizers) > 0 {
			t.Errorf("%s is held by %v", p.Name, p.Finalizers)
		}
	}
}

func TestLeavesOthersJobsAlone(t *testing.T) {
	w := newWorld(t, func(s *batchv1.JobSpec) { s.ManagedBy = ptr.To("example.com/queue") })
	if len(w.active()) > 0 || w.job().Status.StartTime != nil {
		t.Fatal("a job of another controller is run")
	}
}
