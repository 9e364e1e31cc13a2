package job

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/jobutil"
)

const (
	// burst bounds how many pods one plan creates or deletes, so that a mistake in a number does not flood the cluster.
	burst = 500
	// indexVariable is the environment variable that tells a container its completion index.
	indexVariable = "JOB_COMPLETION_INDEX"
	// maxBase is the maximum length of a pod's name without its random suffix.
	maxBase = 58
)

// manager creates and deletes pods.
type manager struct {
	job   *batchv1.Job
	state *observed
	plan  *controllers.Plan
}

// manage creates or deletes pods until the desired number is running.
func (m *manager) manage() {
	want := m.desiredPods()
	surplus := m.surplus(len(m.state.live) - want)
	if len(surplus) > 0 {
		for _, pod := range surplus[:min(len(surplus), burst)] {
			deleteUntracked(m.plan, m.job, pod)
		}
		return
	}
	missing := want - len(m.state.live)
	if onlyReplaceFailed(m.job) {
		missing -= len(m.state.terminating)
	}
	if missing > 0 {
		m.start(min(missing, burst))
	}
}

func (m *manager) desiredPods() int {
	parallelism := int(*m.job.Spec.Parallelism)
	switch {
	case suspended(m.job):
		return 0
	case m.job.Spec.Completions != nil:
		return max(0, min(m.state.completions()-m.state.succeeded, parallelism))
	case m.state.succeeded > 0:
		return len(m.state.live) // after the first success, running pods may finish but no new ones start
	}
	return parallelism
}

// surplus returns the running pods to delete: all with an invalid or duplicate index, and at least n in total.
func (m *manager) surplus(n int) []*corev1.Pod {
	ranked := slices.SortedStableFunc(slices.Values(m.state.live), cheaper)
	if !indexed(m.job) {
		return ranked[:max(0, n)]
	}
	var remove, keep []*corev1.Pod
	taken := map[int]bool{}
	for _, pod := range slices.Backward(ranked) { // the most advanced one of each index stays
		if !m.state.valid(pod) || taken[indexOf(pod)] {
			remove = append(remove, pod)
		} else {
			keep = append(keep, pod)
		}
		taken[indexOf(pod)] = true
	}
	slices.Reverse(keep)
	return append(remove, keep[:max(0, n-len(remove))]...)
}

// cheaper orders pods by how little work their deletion would lose.
func cheaper(a, b *corev1.Pod) int {
	return cmp.Or(
		cmp.Compare(progress(a), progress(b)),
		b.CreationTimestamp.Compare(a.CreationTimestamp.Time),
		cmp.Compare(a.Name, b.Name),
	)
}

func progress(pod *corev1.Pod) int {
	switch {
	case pod.Spec.NodeName == "":
		return 0
	case pod.Status.Phase != corev1.PodRunning:
		return 1
	case !podutil.Ready(pod):
		return 2
	}
	return 3
}

// start creates n pods. During a backoff, it schedules another plan instead.
func (m *manager) start(n int) {
	if m.job.Spec.BackoffLimitPerIndex == nil {
		if until := m.state.backoffUntil(); m.state.now.Before(until) {
			m.plan.At(until)
			return
		}
	}
	if !indexed(m.job) {
		for range n {
			m.create(controllers.PodFromTemplate(&m.job.Spec.Template, m.state.owner(), m.job.Namespace, ""), m.job.Name)
		}
		return
	}
	taken := m.state.succeededIndexes.union(m.state.failedIndexes).union(indexesOf(m.state.live))
	if onlyReplaceFailed(m.job) {
		taken = taken.union(indexesOf(m.state.terminating))
	}
	for _, index := range taken.missing(n, m.state.completions()) {
		if until := indexBackoffUntil(m.state.awaitingRetry[index]); m.state.now.Before(until) {
			m.plan.At(until)
		} else {
			m.create(m.indexedPod(index))
		}
	}
}

func (o *observed) owner() metav1.OwnerReference { return *metav1.NewControllerRef(o.job, kind) }

// create plans the creation of a pod with an unused name that begins with base.
func (m *manager) create(pod *corev1.Pod, base string) {
	pod.Finalizers = append(pod.Finalizers, batchv1.JobTrackingFinalizer)
	pod.GenerateName = base + "-"
	source := m.state.owner()
	source.Name = base
	for i := len(m.plan.Changes); pod.Name == ""; i++ {
		name := controllers.GeneratedName(source, m.state.view.Revision(), i)
		if _, taken := m.state.view.Get(fsm.Key{Resource: pods, Namespace: pod.Namespace, Name: name}); !taken {
			pod.Name = name
		}
	}
	m.plan.Create(pods, pod)
	m.plan.Report(resource, m.job, corev1.EventTypeNormal, "SuccessfulCreate", "Created pod: "+pod.Name)
}

// indexedPod returns the pod for an index, and the prefix of its name.
func (m *manager) indexedPod(index int) (*corev1.Pod, string) {
	pod := controllers.PodFromTemplate(&m.job.Spec.Template, m.state.owner(), m.job.Namespace, "")
	text := strconv.Itoa(index)
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, batchv1.JobCompletionIndexAnnotation, text)
	metav1.SetMetaDataLabel(&pod.ObjectMeta, batchv1.JobCompletionIndexAnnotation, text)
	pod.Spec.Hostname = m.job.Name + "-" + text
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			addIndexVariable(&list[i])
		}
	}
	if m.job.Spec.BackoffLimitPerIndex != nil {
		m.inheritFailureCounts(pod, m.state.awaitingRetry[index])
	}
	suffix := "-" + text
	return pod, m.job.Name[:min(len(m.job.Name), maxBase-1-len(suffix))] + suffix
}

func addIndexVariable(c *corev1.Container) {
	if slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == indexVariable }) {
		return
	}
	path := fmt.Sprintf("metadata.labels['%s']", batchv1.JobCompletionIndexAnnotation)
	c.Env = append(c.Env, corev1.EnvVar{Name: indexVariable,
		ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}})
}

// inheritFailureCounts passes the failure counts of a failed pod on to its replacement. failed may be nil.
func (m *manager) inheritFailureCounts(pod, failed *corev1.Pod) {
	counted := 0
	ignored := 0
	if failed != nil {
		counted = annotatedCount(failed, batchv1.JobIndexFailureCountAnnotation)
		ignored = annotatedCount(failed, batchv1.JobIndexIgnoredFailureCountAnnotation)
		if applyFailurePolicy(m.job.Spec.PodFailurePolicy, failed).counts() {
			counted++
		} else {
			ignored++
		}
	}
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, batchv1.JobIndexFailureCountAnnotation, strconv.Itoa(counted))
	if ignored > 0 {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, batchv1.JobIndexIgnoredFailureCountAnnotation, strconv.Itoa(ignored))
	}
}

// reportSuspension updates the Suspended condition. A resumed Job's active deadline counts from the time it resumed.
func (t *turn) reportSuspension() {
	c := jobutil.Condition(t.next, batchv1.JobSuspended)
	wasSuspended := c != nil && c.Status == corev1.ConditionTrue
	if wasSuspended == suspended(t.job) {
		return
	}
	if c == nil {
		t.next.Conditions = append(t.next.Conditions, batchv1.JobCondition{Type: batchv1.JobSuspended})
		c = jobutil.Condition(t.next, batchv1.JobSuspended)
	}
	c.LastProbeTime = *t.state.timestamp()
	c.LastTransitionTime = *t.state.timestamp()
	if wasSuspended {
		c.Status = corev1.ConditionFalse
		c.Reason = "JobResumed"
		c.Message = "Job resumed"
		t.next.StartTime = t.state.timestamp()
		t.queueEvent(corev1.EventTypeNormal, "Resumed", c.Message)
		return
	}
	c.Status = corev1.ConditionTrue
	c.Reason = "JobSuspended"
	c.Message = "Job suspended"
	t.next.StartTime = nil
	t.queueEvent(corev1.EventTypeNormal, "Suspended", c.Message)
}
