package deploy

import (
	"fmt"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/holtapi"
)

// isPaused reports whether an object is a paused Deployment or a suspended Job.
func isPaused(u object) bool {
	return field[bool](u, "spec.paused") || field[bool](u, "spec.suspend")
}

// hasOldPods reports whether a live workload's status counts pods that are not of its current template.
func hasOldPods(u object) bool {
	switch {
	case isAsleep(u): // a StatefulSet does not count the pods that are stopping as updated
		return false
	case is(u, deploymentKind, statefulSetKind):
		return statusCount(u, "replicas") > statusCount(u, "updatedReplicas")
	case is(u, daemonSetKind):
		return statusCount(u, "currentNumberScheduled") > statusCount(u, "updatedNumberScheduled")
	}
	return false
}

// isStuckInPause reports whether a live workload cannot finish its rollout until someone resumes it. A paused Deployment whose
// pods are all current can still become ready.
func isStuckInPause(u object) bool {
	if !isPaused(u) || !observed(u) {
		return false
	}
	return is(u, jobKind) || hasOldPods(u) || statusCount(u, "updatedReplicas") == 0
}

// pausedByHand fails a workload that is paused in the cluster, but not in the files. The deploy does not resume it, because
// someone may have paused it to stop a bad release.
func (r *run) pausedByHand(live object) observation {
	finding := holtapi.Finding{
		Severity: holtapi.SeverityError,
		Cause:    "it is paused in the cluster, but not in your files, so the new version does not start",
		Next:     "resume it, and then deploy again",
		Command:  r.command("rollout resume", live),
	}
	if is(live, jobKind) {
		finding.Command = r.command("patch", live) + ` -p '{"spec":{"suspend":false}}'`
	}
	why := holtapi.Diagnosis{Object: apply.Name(live), Namespace: live.GetNamespace(), State: "paused", Findings: []holtapi.Finding{finding}}
	return observation{failed: true, faulty: true, why: why}
}

// noteIfHeld tells the user about a workload whose own spec keeps it from finishing its rollout.
func (r *run) noteIfHeld(live object) {
	partition := field[int64](live, "spec.updateStrategy.rollingUpdate.partition")
	var cause string
	switch {
	case isPaused(live) && !rolledOut(live):
		cause = "your files pause it. To continue, remove that setting and deploy again"
	case !hasOldPods(live):
		return
	case field[string](live, "spec.updateStrategy.type") == "OnDelete":
		cause = "its update strategy is OnDelete. To replace its old pods, delete them"
	default: // nothing else lets a workload with old pods count as rolled out
		cause = fmt.Sprintf("its partition is %d. To replace its old pods, lower the partition", partition)
	}
	r.held = append(r.held, apply.Name(live))
	r.say("Warning: %s is not fully rolled out, because %s.", apply.Name(live), cause)
}
