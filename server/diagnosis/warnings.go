package diagnosis

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis/observed"
)

// eventSlack allows for the timestamps of Events and conditions, which have whole seconds and come from different machines.
const eventSlack = 2 * time.Second

const minSightings = 2

// repeatedWarnings reports the Warning Events that an object without any other finding keeps getting.
func (v visit) repeatedWarnings(obj metav1.Object) {
	for _, w := range v.Observed.Warnings(obj.GetNamespace(), obj.GetUID(), v.Now) {
		isNoProblem := w.Reason == startedByHand || failingCalls[w.Reason].ofOtherObject
		if isNoProblem || !stillApplies(obj, w) || !v.may("events", obj.GetNamespace(), "") {
			continue
		}
		v.addFinding(v.findingOf(obj, w))
	}
}

func (v visit) findingOf(obj metav1.Object, w observed.Warning) holtapi.Finding {
	span := duration.HumanDuration(w.Last.Sub(w.First))
	message, output := splitEvent(w.Reason, w.Message)
	f := holtapi.Finding{Severity: holtapi.SeverityWarning, Next: "fix what the message says", Command: v.kubectl("describe"), Output: output,
		Cause: holtapi.Joined(fmt.Sprintf("has had the warning %s %d times in %s", w.Reason, w.Count, span), message)}
	pod, isPod := obj.(*corev1.Pod)
	if call, isCall := failingCalls[w.Reason]; isPod && isCall {
		return v.findingOfCall(pod, w, call)
	}
	if isPod && w.Reason == "Unhealthy" {
		f.Next = adviceFor(probeAdvice, w.Message)
		f.Log = &holtapi.LogExcerpt{Pod: pod.Name, Container: mainContainer(pod)}
	}
	return f
}

// stillApplies reports whether a warning is about the present state of its object. That rules out the warnings from before a
// pod became ready, and those of another object that has changed since.
func stillApplies(obj metav1.Object, w observed.Warning) bool {
	if pod, ok := obj.(*corev1.Pod); ok {
		if !podutil.Ready(pod) {
			return false
		}
		readyAt := podutil.Condition(pod, corev1.PodReady).LastTransitionTime
		// A readiness probe that keeps flapping makes the pod ready again after each of its warnings.
		flaps := w.Reason == "Unhealthy" && w.First.Sub(lastStart(pod)) > startGrace(pod)
		if flaps || w.First.After(readyAt.Add(eventSlack)) {
			return true
		}
		// The count includes the warnings of a normal start, so only the sightings since then show that it is repeating.
		return w.SightingsAfter(readyAt.Add(eventSlack)) >= minSightings
	}
	for _, m := range obj.GetManagedFields() {
		if m.Time != nil && m.Time.After(w.Last.Add(eventSlack)) {
			return false
		}
	}
	return true
}

// lastStart returns when the pod's newest container started.
func lastStart(pod *corev1.Pod) time.Time {
	last := pod.CreationTimestamp.Time
	for _, s := range containers(pod) {
		if running := s.State.Running; running != nil && running.StartedAt.After(last) {
			last = running.StartedAt.Time
		}
	}
	return last
}
