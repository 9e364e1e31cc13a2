package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/diagnosis/observed"
)

const (
	// Losses that are less than waveGap apart count as one wave, such as the pods of one kubectl delete.
	waveGap = 5 * time.Second
	// It takes failureWaves to make a loop of pods that fail, and deletionWaves for pods that are deleted.
	failureWaves  = 2
	deletionWaves = 3
	// lossSlack is added to the time after which a loop counts as ended.
	lossSlack = 30 * time.Second
)

// lostPods reports an app whose pods keep being evicted or replaced, even if they are all ready right now.
func (v visit) lostPods(app *fsm.Object) {
	losses := v.Observed.Losses(app.Key, v.Now)
	failed := slices.DeleteFunc(slices.Clone(losses), func(l observed.Loss) bool { return !l.Failed })
	if isLoop(failed, failureWaves, v.Now) {
		losses = failed
	} else if !isLoop(losses, deletionWaves, v.Now) || len(losses) <= int(apps.StatusOf(v.View, app, v.Now).Desired) {
		return // an operator restarts a workload by deleting each of its pods once
	}
	if !v.may(pods, app.Namespace, "") {
		return
	}
	last := losses[len(losses)-1]
	f := holtapi.Finding{Severity: holtapi.SeverityError, Since: losses[0].Time}
	verb := "replaced"
	switch {
	case last.Failed:
		f.Cause = holtapi.Joined("pod/"+last.Pod+" has failed", last.Reason, last.Message)
		f.Next = "fix the cause that the message gives; the workload's controller replaces the pods by itself"
		f.Command = holtapi.InNamespace("kubectl get events --field-selector type=Warning", app.Namespace)
		if last.Reason == "Evicted" {
			verb = "evicted"
			f.Cause = holtapi.Joined("pod/"+last.Pod+" was evicted", last.Message)
			f.Next = evictionAdvice(last.Message)
		}
	case last.Reason == "PreemptionByScheduler":
		verb = "preempted"
		f.Cause = "pod/" + last.Pod + " had to make room for a pod with a higher priority"
		f.Next = "add a node, lower the requests of other pods, or give this workload a higher priority"
	case last.User != "":
		f.Cause = fmt.Sprintf("pod/%s was deleted or evicted by %s", last.Pod, last.User)
		f.Next = "find out why that user or program keeps removing the pods"
	default:
		f.Cause = holtapi.Joined("pod/"+last.Pod+" was evicted", last.Reason, last.Message)
		f.Next = "check the taints of the nodes, and the programs that evict pods"
	}
	v.symptom(fmt.Sprintf("its pods keep being %s (%d in the last %s)", verb, len(losses), duration.HumanDuration(v.Now.Sub(f.Since))))
	v.addFinding(f)
}

// isLoop reports whether the losses have come in enough waves, and the next one is not long overdue.
func isLoop(losses []observed.Loss, minWaves int, now time.Time) bool {
	var waves []time.Time
	for _, l := range losses {
		if len(waves) == 0 || l.Time.Sub(waves[len(waves)-1]) >= waveGap {
			waves = append(waves, l.Time)
		}
	}
	return isRecurring(waves, minWaves, now)
}

// isRecurring reports whether something has happened at least minTimes, and its next time is not long overdue.
func isRecurring(times []time.Time, minTimes int, now time.Time) bool {
	if len(times) < minTimes {
		return false
	}
	last := times[len(times)-1]
	interval := last.Sub(times[0]) / time.Duration(len(times)-1)
	return now.Sub(last) < 2*interval+lossSlack
}

// evictionAdvice returns the next step for the message of an eviction. It knows only the kubelet's messages. Holt's own, for a
// volume that fills the disk, contains its next step.
func evictionAdvice(message string) string {
	switch {
	case strings.Contains(message, "Usage of EmptyDir volume"):
		return "raise the sizeLimit of that emptyDir, or make the program write less to it"
	case strings.Contains(message, "Pod ephemeral local storage usage"), strings.Contains(message, "its local ephemeral storage limit"):
		return "raise the ephemeral-storage limit, make the program write less, or give it a PVC for its data"
	case strings.Contains(message, "The node was low on resource"), strings.Contains(message, "The node had condition"):
		return "raise the pod's requests for that resource, or free up that resource on the node"
	}
	return "fix the cause that the message gives; if it names a PVC, run holt why on that PVC to see whether its pods are still stopped"
}
