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
	"github.com/holt-project/holt/internal/shellword"
)

// logTimeout limits the wait for a log if its node does not respond.
const logTimeout = 10 * time.Second

// explain prints why a workload is not ready, the log of one broken pod, and what has become of its old version.
func (r *run) explain(ctx context.Context, w workload, why holtapi.Diagnosis) {
	why.Findings = slices.Clone(why.Findings)
	for i := range why.Findings {
		if len(w.pods) > 0 && w.guardState() != guard.Rejected { // more of the log follows
			why.Findings[i].Log = nil
		}
	}
	fmt.Fprint(r.Out, "\n", display.Diagnosis(&why))
	broken := slices.DeleteFunc(slices.Clone(w.pods), func(p *corev1.Pod) bool {
		healthy := podutil.Ready(p) && restarts(p) == 0
		return healthy || p.Status.Phase == corev1.PodSucceeded
	})
	if len(broken) > 0 && w.guardState() != guard.Rejected {
		pod := worst(broken)
		for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			hasRestarted := s.LastTerminationState.Terminated != nil
			startedButUnready := s.State.Waiting == nil && !s.Ready
			if hasRestarted || startedButUnready {
				r.printLog(ctx, pod, s)
			}
		}
	}
	r.printRollback(w, broken)
}

// printLog prints the end of a container's log, or the reason why it cannot be read.
func (r *run) printLog(ctx context.Context, pod *corev1.Pod, s corev1.ContainerStatus) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	previous := s.State.Terminated == nil && s.LastTerminationState.Terminated != nil
	query := url.Values{"container": {s.Name}, "tailLines": {"30"}, "limitBytes": {"65536"}, "previous": {strconv.FormatBool(previous)}}
	log, err := r.API.Fetch(ctx, client.Path(corev1.SchemeGroupVersion.WithResource("pods"), pod.Namespace, pod.Name, "log")+"?"+query.Encode())
	title := "The log of pod/" + pod.Name + ", container " + s.Name
	switch {
	case err != nil:
		r.say("%s, cannot be read: %v", title, err)
	case len(log) == 0:
		r.say("%s, is empty.", title)
	default:
		r.say("%s, ends with:", title)
		for line := range strings.Lines(string(log)) {
			r.say("  | %s", strings.TrimRight(line, "\r\n"))
		}
	}
}

// printRollback suggests a rollback to the last revision that was ready. That need not be the previous revision, which
// may have failed too.
func (r *run) printRollback(w workload, broken []*corev1.Pod) {
	name := apply.Name(w.live)
	if isAsleep(w.live) {
		r.say("The last version of %s that was ready is asleep, and has not been replaced.", name)
		return
	}
	if slices.ContainsFunc(w.oldPods, podutil.Ready) {
		r.say("The old version of %s keeps running.", name)
		if is(w.live, deploymentKind) {
			return
		}
	}
	if seenClaims(w.live) != nil { // it has finished before, and holt rollout undo would keep running that version again
		return
	}
	lastReady := r.record.ready[keyOf(w.live).String()]
	at := slices.IndexFunc(w.revisions, func(u object) bool { return u.GetName() == lastReady })
	if at < 0 && len(w.revisions) > 1 {
		r.say("No stored version of %s is known to work, so there is nothing to roll back to.", name)
	}
	if at <= 0 { // revision 0 is the current one
		return
	}
	proxies := r.proxiesOf(w.live)
	r.say("The old pods of %s have stopped. To roll back to the last version that was ready:", name)
	r.say("  $ %s --to-revision=%d", r.command("rollout undo", w.live), revisionNumber(w.revisions[at]))
	if len(proxies) > 0 {
		r.say("  $ %s", r.command("rollout status", w.live))
	}
	for _, proxy := range proxies { // it still has the address of a pod that is gone
		r.say("  $ %s", r.command("rollout restart", proxy))
	}
	if is(w.live, statefulSetKind) { // its controller waits for a broken pod instead of replacing it
		for _, pod := range slices.Concat(broken, slices.DeleteFunc(w.oldPods, podutil.Ready)) {
			r.say("  $ %s", r.command("delete --ignore-not-found", newObject(podKind, pod.Namespace, pod.Name)))
		}
	}
}

// command returns a kubectl-style command for a live object. Its name needs no quoting, because the API has validated it.
func (r *run) command(verb string, live object) string {
	return r.withClusterFlags(fmt.Sprintf("holt %s %s -n %s", verb, apply.Name(live), live.GetNamespace()))
}

// projectCommand returns a holt project command that works from any directory.
func (r *run) projectCommand(verb string) string {
	line := "holt project " + verb + " --name " + r.project.name
	if r.record.namespace != r.project.name {
		line += " -n " + r.record.namespace
	}
	return r.withClusterFlags(line)
}

func (r *run) withClusterFlags(line string) string {
	if r.Kubeconfig != "" {
		line += " --kubeconfig " + shellword.Quote(r.Kubeconfig)
	}
	if r.Context != "" {
		line += " --context " + shellword.Quote(r.Context)
	}
	return line
}
