package diagnosis

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/internal/holtapi"
)

// guardedRollout reports a rollout that its guard holds back, and returns the state of the trial. It returns "" for any other.
func (v visit) guardedRollout(d *appsv1.Deployment, sets []*appsv1.ReplicaSet) guard.State {
	at := slices.IndexFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Type == guard.Condition })
	newest := slices.IndexFunc(sets, func(set *appsv1.ReplicaSet) bool { return revisions.IsCurrent(set, d) })
	if at < 0 || newest < 0 {
		return ""
	}
	condition := d.Status.Conditions[at]
	set := sets[newest]
	state := guard.State(condition.Reason)
	if state == guard.Trying {
		cause := fmt.Sprintf("its guard is trying revision %s on one pod", d.Annotations[revisions.Annotation])
		if reason := set.Annotations[guard.EvidenceAnnotation]; reason != "" {
			cause += ": " + reason
		}
		v.wait(cause, "wait for the verdict", "")
		return state
	}
	f := holtapi.Finding{
		Severity:  holtapi.SeverityError,
		Harm:      holtapi.LevelFailed,
		OfRelease: true,
		Since:     condition.LastTransitionTime.Time,
		Cause:     fmt.Sprintf("its guard rejected revision %s and kept the old version: %s", d.Annotations[revisions.Annotation], set.Annotations[guard.EvidenceAnnotation]),
		Next: fmt.Sprintf("deploy a fixed version or the previous one; to try this one again, set the annotation %s of replicaset/%s to %s",
			guard.StateAnnotation, set.Name, guard.Trying),
	}
	if pod := set.Annotations[guard.PodAnnotation]; pod != "" {
		f.Command = holtapi.InNamespace("holt tail "+pod, d.Namespace)
		f.Log = &holtapi.LogExcerpt{Pod: pod, Container: set.Spec.Template.Spec.Containers[0].Name}
	}
	v.addFinding(f)
	return state
}
