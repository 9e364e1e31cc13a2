package deploy

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/display"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// logTimeout limits the wait for a log if its node does not respond.
const logTimeout = 10 * time.Second

// explain prints why a workload is not ready, the log of one broken pod, and what has become of its old version.
func (o Options) explain(ctx context.Context, w workload, why holtapi.Diagnosis) {
	why.Findings = slices.Clone(why.Findings)
	for i := range why.Findings {
		if len(w.pods) > 0 && w.guardState() != guard.Rejected { // more of the log follows
			why.Findings[i].Log = nil
		}
	}
	fmt.Fprint(o.Out, "\n", display.Diagnosis(&why))
	broken := slices.DeleteFunc(slices.Clone(w.pods), func(p *corev1.Pod) bool {
		healthy := podutil.Ready(p) && restartCount(p) == 0
		return healthy || p.Status.Phase == corev1.PodSucceeded
	})
	if len(broken) > 0 && w.guardState() != guard.Rejected {
		pod := worst(broken)
		for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			hasRestarted := s.LastTerminationState.Terminated != nil
			startedButUnready := s.State.Waiting == nil && !s.Ready
			if hasRestarted || startedButUnready {
				o.printLog(ctx, pod, s)
			}
		}
	}
	switch {
	case isAsleep(w.live):
		o.say("The last version of %s that was ready is asleep, and has not been replaced.", apply.Name(w.live))
	case slices.ContainsFunc(w.oldPods, podutil.Ready):
		o.say("The old version of %s keeps running.", apply.Name(w.live))
	}
}

// printLog prints the end of a container's log, or the reason why it cannot be read.
func (o Options) printLog(ctx context.Context, pod *corev1.Pod, s corev1.ContainerStatus) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	previous := s.State.Terminated == nil && s.LastTerminationState.Terminated != nil
	query := url.Values{"container": {s.Name}, "tailLines": {"30"}, "limitBytes": {"65536"}, "previous": {strconv.FormatBool(previous)}}
	log, err := o.API.Fetch(ctx, client.Path(corev1.SchemeGroupVersion.WithResource("pods"), pod.Namespace, pod.Name, "log")+"?"+query.Encode())
	title := "The log of pod/" + pod.Name + ", container " + s.Name
	switch {
	case err != nil:
		o.say("%s, cannot be read: %v", title, err)
	case len(log) == 0:
		o.say("%s, is empty.", title)
	default:
		o.say("%s, ends with:", title)
		for line := range strings.Lines(string(log)) {
			o.say("  | %s", strings.TrimRight(line, "\r\n"))
		}
	}
}
