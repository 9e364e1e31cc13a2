package deployment

import (
	"cmp"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
)

// A rejected pod spec is remembered as a condition of the Deployment. An annotation would not do, because kubectl rollout undo and
// kubectl replace drop those, while no client rewrites the status or takes it for drift.
const (
	// rejectionPrefix is followed by the hash of the spec in the condition's type.
	rejectionPrefix = "holt.dev/Rejected-"
	maxRejections   = 8
)

// fault is why a spec was rejected. It has an annotation on a ReplicaSet, and a reason in the Deployment's condition.
type fault struct{ annotation, reason string }

// faults begins with the one that needs the stronger proof.
var faults = []fault{
	{guard.FailedVisitorsAnnotation, "FailedVisitors"},
	{guard.FailedRequestsAnnotation, "FailedRequests"},
	{guard.FailedPodAnnotation, "FailedPod"},
}

func faultOf(annotations map[string]string) (f fault, isMarked bool) {
	for _, f := range faults {
		if annotations[f.annotation] != "" {
			return f, true
		}
	}
	return f, false
}

func clearFaults(annotations map[string]string) {
	for _, f := range faults {
		delete(annotations, f.annotation)
	}
}

// rejectionType leaves out the template's metadata, which is all that a restart or a checksum annotation changes.
func rejectionType(template *corev1.PodTemplateSpec) appsv1.DeploymentConditionType {
	return appsv1.DeploymentConditionType(rejectionPrefix + templateHash(&corev1.PodTemplateSpec{Spec: template.Spec}, 0))
}

func isRejection(c appsv1.DeploymentCondition) bool {
	return strings.HasPrefix(string(c.Type), rejectionPrefix)
}

// rejections returns the stored rejections, updated by what the marked ReplicaSets say. A spec is forgotten once such a
// ReplicaSet has been allowed to roll out.
func (r *observed) rejections() (all []appsv1.DeploymentCondition) {
	for _, c := range r.d.Status.Conditions {
		if isRejection(c) {
			all = append(all, c)
		}
	}
	byRevision := func(a, b *appsv1.ReplicaSet) int { return cmp.Compare(revisions.Of(a), revisions.Of(b)) }
	for _, rs := range slices.SortedStableFunc(slices.Values(r.all), byRevision) {
		f, isMarked := faultOf(rs.Annotations)
		if !isMarked {
			continue
		}
		kind := rejectionType(&rs.Spec.Template)
		all = slices.DeleteFunc(all, func(c appsv1.DeploymentCondition) bool { return c.Type == kind })
		if guard.StateOf(rs.Annotations).IsUnproven() {
			all = append(all, appsv1.DeploymentCondition{
				Type: kind, Status: corev1.ConditionTrue, Reason: f.reason,
				Message:        "The pod spec of ReplicaSet " + rs.Name + " was rejected, and must prove itself before it rolls out.",
				LastUpdateTime: rs.CreationTimestamp, LastTransitionTime: rs.CreationTimestamp,
			})
		}
	}
	return all[max(0, len(all)-maxRejections):]
}

// markIfRejected marks the annotations of the current template's ReplicaSet if its spec was rejected, and reports whether it was.
func (r *observed) markIfRejected(annotations map[string]string) bool {
	for _, c := range r.rejections() {
		at := slices.IndexFunc(faults, func(f fault) bool { return f.reason == c.Reason })
		if at >= 0 && c.Type == rejectionType(&r.d.Spec.Template) {
			annotations[faults[at].annotation] = "true"
		}
	}
	_, isMarked := faultOf(annotations)
	return isMarked
}

func (r *statusPlanner) setRejections(s *appsv1.DeploymentStatus) {
	s.Conditions = append(slices.DeleteFunc(s.Conditions, isRejection), r.state.rejections()...)
}
