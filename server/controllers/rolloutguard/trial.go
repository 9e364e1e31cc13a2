package rolloutguard

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

const (
	// maxCrashes is how often the new pod may crash. A single crash can be bad luck, such as a database that was not ready yet.
	maxCrashes = 1
	// minRequests is how many requests the new pod needs for its success to mean something.
	minRequests = 20
	// minSuccesses is how many requests must succeed to pass a version that has failed its requests in an earlier trial.
	minSuccesses = 5
	// maxWindows bounds a trial whose counts are suspicious, but too small to decide.
	maxWindows = 5
	// maxSilentNamed bounds the nodes that a verdict names.
	maxSilentNamed = 3
)

// trial is a ReplicaSet that is being tried.
type trial struct {
	deployment *appsv1.Deployment
	set        *appsv1.ReplicaSet
	pod        *corev1.Pod // nil if it does not exist yet
	oldPods    []*corev1.Pod
}

// verdict ends a trial, unless its state is empty.
type verdict struct {
	state    guard.State
	evidence string
	// failedRequests is set if the version is rejected because of its requests.
	failedRequests bool
}

func rejectForRequests(evidence string) verdict {
	return verdict{state: guard.Rejected, evidence: evidence, failedRequests: true}
}

// readTrial returns the trial of a ReplicaSet, if it has one that is running.
func readTrial(v fsm.View, key fsm.Key) (t trial, isRunning bool) {
	stored, exists := v.Get(key)
	if !exists || guard.StateOf(stored.Value.GetAnnotations()) != guard.Trying {
		return t, false
	}
	t.set = stored.Value.(*appsv1.ReplicaSet)
	owner := metav1.GetControllerOfNoCopy(t.set)
	if owner == nil || *t.set.Spec.Replicas == 0 {
		return t, false
	}
	stored, exists = v.Get(fsm.Key{Resource: deployments, Namespace: key.Namespace, Name: owner.Name})
	if !exists || stored.Value.GetUID() != owner.UID {
		return t, false
	}
	t.deployment = stored.Value.(*appsv1.Deployment)
	for _, set := range owners.Controlled[*appsv1.ReplicaSet](v, t.deployment) {
		pods := podmove.Replicas(owners.Pods(v, set))
		switch {
		case set.UID == t.set.UID && len(pods) > 0:
			t.pod = pods[0]
		case !guard.StateOf(set.Annotations).IsUnproven():
			t.oldPods = append(t.oldPods, pods...)
		}
	}
	return t, true
}

func (t trial) isReady() bool { return t.pod != nil && podutil.Ready(t.pod) }

// judge returns the verdict for what has been measured so far.
func (t trial) judge(m measurement) verdict {
	if crash := t.crash(); crash != "" {
		return verdict{state: guard.Rejected, evidence: crash}
	}
	if len(composepod.FinishedReplicas(t.set)) > 0 {
		return verdict{state: guard.Passed, evidence: "the new pod has finished with the exit code 0"}
	}
	window, _ := guard.Window(t.deployment.Annotations)
	limit := window
	hasNotWorked := m.New.Total+m.waiting > 0 && m.New.Failed == m.New.Total
	needsProof := t.set.Annotations[guard.FailedRequestsAnnotation] != "" && m.New.Total-m.New.Failed < minSuccesses
	if hasNotWorked || needsProof || m.New.failsMore(m.Old, suspiciousChance) {
		limit *= maxWindows
	}
	isRepair := m.Old.failsClearlyMore(m.New) && m.New.failureRate() < minGap
	switch {
	case m.New.failsClearlyMore(m.Old), isRepair:
		return m.decide()
	case m.hangs():
		return rejectForRequests(fmt.Sprintf("%d requests to the new pod have had no response for more than %s; of the others, %s",
			m.newHanging, hangTime, m.describe()))
	case !t.isReady():
		return t.judgeUnready(m.unreadyFor)
	case m.readyFor < limit:
		return verdict{}
	case needsProof:
		return rejectForRequests(fmt.Sprintf("it failed its requests in an earlier trial, and needs %d successful ones to pass now: %s",
			minSuccesses, m.describe()))
	case hasNotWorked || m.New.failureRate() >= 0.5:
		return verdict{state: guard.Undecided, evidence: "the new pod has not shown that it works, but is not clearly worse than the old pods: " + m.describe()}
	case m.New.Total < minRequests:
		return verdict{state: guard.Passed, evidence: fmt.Sprintf("the new pod stayed ready for %s, but got too little traffic through a site to judge its answers: %s",
			duration.HumanDuration(m.readyFor), m.describe())}
	}
	return m.decide()
}

// crash describes how the new pod has crashed, if that is enough to reject it.
func (t trial) crash() string {
	if t.pod == nil {
		return ""
	}
	const maxStartError = 300
	for _, s := range slices.Concat(t.pod.Status.InitContainerStatuses, t.pod.Status.ContainerStatuses) {
		last := s.LastTerminationState.Terminated
		exits := s.RestartCount
		switch {
		case s.State.Terminated != nil && s.State.Terminated.ExitCode != 0:
			last = s.State.Terminated
			exits++
		case s.State.Waiting != nil && last != nil:
			exits++
		}
		switch {
		case last == nil:
		case last.Reason == "OOMKilled":
			return fmt.Sprintf("the new pod's container %s ran out of memory", s.Name)
		case exits > maxCrashes && last.Reason == "StartError": // the program has not run, so no log shows the cause
			return fmt.Sprintf("the new pod's container %s could not start: %s", s.Name, plaintext.ShortLine(last.Message, maxStartError))
		case exits > maxCrashes:
			return fmt.Sprintf("the new pod's container %s exited %d times (exit code %d)", s.Name, exits, last.ExitCode)
		}
	}
	return ""
}

// judgeUnready applies the progress deadline. If the old pods are no better, there is nothing to protect.
func (t trial) judgeUnready(waited time.Duration) verdict {
	seconds := t.deployment.Spec.ProgressDeadlineSeconds
	switch {
	case seconds == nil || waited < time.Duration(*seconds)*time.Second:
		return verdict{}
	case !slices.ContainsFunc(t.oldPods, podutil.Ready):
		return verdict{state: guard.Undecided, evidence: "neither the new pod nor any old pod is ready, so there is nothing to compare"}
	}
	return verdict{state: guard.Rejected, evidence: "the new pod was not ready for " + duration.HumanDuration(waited)}
}

// hangs reports whether the new pod leaves requests unanswered. That means nothing if the old pods do so too, as with long polling.
func (m measurement) hangs() bool {
	oldHangToo := Count{m.Old.Total + m.oldHanging, m.oldHanging}.failureRate() >= minGap
	withHanging := m.New.plus(Count{m.newHanging, m.newHanging})
	return m.newHanging > 0 && !oldHangToo && withHanging.failsClearlyMore(m.Old.plus(Count{m.oldHanging, m.oldHanging}))
}

func (m measurement) decide() verdict {
	if m.New.failsClearlyMore(m.Old) {
		return rejectForRequests(m.describe())
	}
	return verdict{state: guard.Passed, evidence: m.describe()}
}

func (m measurement) describe() string {
	text := fmt.Sprintf("%d of %d requests to the new pod failed, against %d of %d to the old pods", m.New.Failed, m.New.Total, m.Old.Failed, m.Old.Total)
	if len(m.silent) == 0 {
		return text
	}
	named := strings.Join(m.silent[:min(len(m.silent), maxSilentNamed)], ", ")
	if more := len(m.silent) - maxSilentNamed; more > 0 {
		named += fmt.Sprintf(" and %d more", more)
	}
	return text + " (nodes that did not report their requests: " + named + ")"
}
