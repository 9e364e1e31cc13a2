package changes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/apps"
)

// podEvicted is the reason in the status and the Event of a pod that its node has evicted.
const podEvicted = "Evicted"

// pod records changes in a pod's life cycle. If a controller owns the pod, its creation and deletion count as routine
// transitions instead of writes.
func (b *batch) pod(e fsm.Event) {
	o := e.Object
	pod := e.Object.Value.(*corev1.Pod)
	isWrite := isPodWrite(e)
	if isWrite {
		b.write(e)
	}
	switch {
	case isWrite && e.Type != fsm.Modified:
	case e.Type == fsm.Added:
		b.requestedTransition(e, "created", pod.CreationTimestamp.Time)
	case e.Type == fsm.Deleted:
		b.requestedTransition(e, deletionSummary(e), time.Time{})
	case beginsDeletion(e):
		b.requestedTransition(e, terminationSummary(pod), deletionTime(pod))
	case pod.DeletionTimestamp == nil:
		b.podStatus(o, e.Prev.Value.(*corev1.Pod), pod)
	}
}

// requestedTransition records a transition that a user may have asked for.
func (b *batch) requestedTransition(e fsm.Event, summary string, at time.Time) {
	r := transition("", summary, at)
	r.User = b.journal.requesters.userOf(e)
	b.emit(e.Object, r)
}

// podStatus records what a new status says about a pod that is not being deleted.
func (b *batch) podStatus(o *fsm.Object, old, pod *corev1.Pod) {
	if pod.Status.Reason == podEvicted {
		if old.Status.Reason != podEvicted {
			b.emit(o, record{Change: holtapi.Change{Type: holtapi.ChangeRestart, Severity: holtapi.ChangeError, Summary: evictionSummary(pod.Status.Message)}})
		}
		return
	}
	// A node kills the containers of a pod that it evicts, so their exit codes would only point to the wrong cause.
	if b.evicting.get(pod.UID) != pod.Namespace {
		b.containers(o, old.Status.InitContainerStatuses, pod.Status.InitContainerStatuses)
		b.containers(o, old.Status.ContainerStatuses, pod.Status.ContainerStatuses)
	}
	if r := podTransition(old, pod); r.Type != "" {
		b.emit(o, r)
	}
}

// evictionSummary keeps the first sentence of the message. The rest has measurements that differ each time, which would keep
// the console from folding repeated evictions into one row.
func evictionSummary(message string) string {
	reason, _, _ := strings.Cut(message, ". ")
	reason = strings.TrimRight(reason, ". ")
	if reason == "" {
		return "evicted"
	}
	return "evicted: " + reason
}

// terminationSummary describes the start of a pod's deletion. Evictions leave their cause in a condition.
func terminationSummary(pod *corev1.Pod) string {
	c := podutil.Condition(pod, corev1.DisruptionTarget)
	switch {
	case c == nil || c.Status != corev1.ConditionTrue || podrules.HasEnded(pod):
		return "terminating"
	case c.Reason == "EvictionByEvictionAPI": // the message adds nothing
		return "evicted"
	}
	return evictionSummary(c.Message)
}

// isPodWrite reports whether the event of a pod may count as a write, like that of any other object.
func isPodWrite(e fsm.Event) bool {
	pod := e.Object.Value
	controlled := metav1.GetControllerOfNoCopy(pod) != nil
	if e.Type != fsm.Modified {
		return !controlled
	}
	if pod.GetDeletionTimestamp() != nil {
		return false
	}
	old := e.Prev.Value
	return !controlled || old.GetGeneration() != pod.GetGeneration() || !maps.Equal(old.GetLabels(), pod.GetLabels())
}

func transition(severity holtapi.ChangeSeverity, summary string, at time.Time) record {
	return record{Change: holtapi.Change{Type: holtapi.ChangePod, Severity: severity, Summary: summary, Time: at}}
}

func podTransition(old, pod *corev1.Pod) record {
	since := func(t corev1.PodConditionType) time.Time {
		if c := podutil.Condition(pod, t); c != nil {
			return c.LastTransitionTime.Time
		}
		return time.Time{}
	}
	switch phase := pod.Status.Phase; {
	case phase != old.Status.Phase && phase == corev1.PodFailed:
		return transition(holtapi.ChangeError, strings.TrimSuffix("failed: "+pod.Status.Reason, ": "), time.Time{})
	case phase != old.Status.Phase && phase == corev1.PodSucceeded:
		return transition("", "completed", time.Time{})
	case podutil.Ready(pod) && !podutil.Ready(old):
		return transition("", "ready", since(corev1.PodReady))
	case !podutil.Ready(pod) && podutil.Ready(old):
		return transition(holtapi.ChangeWarning, "not ready", since(corev1.PodReady))
	case pod.Spec.NodeName != old.Spec.NodeName:
		return transition("", "placed on "+pod.Spec.NodeName, since(corev1.PodScheduled))
	}
	return record{}
}

// containers records each unexpected exit once, whether the status shows it before or after the restart.
func (b *batch) containers(o *fsm.Object, before, after []corev1.ContainerStatus) {
	for i := range after {
		now := &after[i]
		old := &corev1.ContainerStatus{}
		if j := slices.IndexFunc(before, func(s corev1.ContainerStatus) bool { return s.Name == now.Name }); j >= 0 {
			old = &before[j]
		}
		end := cmp.Or(now.State.Terminated, now.LastTerminationState.Terminated)
		switch {
		case end == nil && apps.CannotStart(now) && !apps.CannotStart(old):
			r := transition(holtapi.ChangeError, "container "+now.Name+" cannot start: "+now.State.Waiting.Reason, time.Time{})
			r.part = now.Name
			b.emit(o, r)
		case end == nil || sameEnd(end, old.State.Terminated) || sameEnd(end, old.LastTerminationState.Terminated):
		case end.ExitCode != 0 || shouldRun(o.Value.(*corev1.Pod), now.Name):
			b.emit(o, record{part: now.Name, Change: holtapi.Change{Type: holtapi.ChangeRestart, Severity: holtapi.ChangeError, Time: end.FinishedAt.Time,
				Summary: "container " + now.Name + " " + endSummary(end)}})
		}
	}
}

func sameEnd(end, known *corev1.ContainerStateTerminated) bool {
	return known != nil && end.ContainerID == known.ContainerID && end.FinishedAt.Equal(&known.FinishedAt)
}

// shouldRun reports whether even a successful exit of the container is unexpected.
func shouldRun(pod *corev1.Pod, container string) bool {
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		if c.Name == container {
			return pod.Spec.RestartPolicy == corev1.RestartPolicyAlways
		}
	}
	return false
}

// endSummary leaves out the termination message, which may be the end of the container's log.
func endSummary(end *corev1.ContainerStateTerminated) string {
	switch end.Reason {
	case "OOMKilled":
		return "ran out of memory"
	case "", "Error", "Completed":
		return fmt.Sprintf("exited with code %d", end.ExitCode)
	}
	return fmt.Sprintf("exited with code %d: %s", end.ExitCode, end.Reason)
}
