package consensus

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// reserveRule decides which ops may use the reserve of a full disk. It is stricter than the rule for a full state, because
// every op takes space in the log, even if it does not make its object larger.
type reserveRule struct {
	view   fsm.View
	decode func(fsm.Op) (fsm.Value, error)
	// reserveIsLow excludes the writes that a running cluster repeats without end, so that the rest of the reserve is still
	// there when the operator arrives.
	reserveIsLow bool
}

func (r reserveRule) accepts(op fsm.Op) bool {
	if op.Verb != fsm.Create && op.Verb != fsm.Update {
		return true
	}
	if _, repeated := r.view.Outcome(op.Request.ID); repeated {
		return true // the request was already applied, and Apply returns its outcome
	}
	old, exists := r.view.Get(op.Key())
	willFail := exists == (op.Verb == fsm.Create)
	if willFail {
		return !r.reserveIsLow // callers act on ErrExists and ErrNotFound, but the attempt takes space in the log
	}
	v, err := r.decode(op)
	if err != nil {
		return false
	}
	if exists && advancesDeletion(old.Value, v) {
		return true
	}
	return isNeededForDeletions(op, v) || (!r.reserveIsLow && keepsWorkloadsRunning(op, v))
}

// advancesDeletion reports whether an update belongs to the deletion of its object, or of the object's owner.
func advancesDeletion(old, updated fsm.Value) bool {
	return updated.GetDeletionTimestamp() != nil ||
		len(updated.GetFinalizers()) < len(old.GetFinalizers()) ||
		len(updated.GetOwnerReferences()) < len(old.GetOwnerReferences())
}

// isNeededForDeletions reports whether a write may be needed to stop pods, release their volumes, or administer the cluster.
func isNeededForDeletions(op fsm.Op, v fsm.Value) bool {
	switch op.Resource {
	case "nodes", "persistentvolumes", "volumeattachments.storage.k8s.io", copies.Store, "endpoints",
		"endpointslices.discovery.k8s.io":
		return true
	case "leases.coordination.k8s.io":
		return op.Namespace == corev1.NamespaceNodeLease
	case "pods":
		pod, isPod := v.(*corev1.Pod)
		return isPod && op.Verb == fsm.Update && isStopping(pod)
	case "persistentvolumeclaims", "deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps",
		"replicationcontrollers", "jobs.batch", "cronjobs.batch", "poddisruptionbudgets.policy", "resourcequotas", "services":
		return op.Verb == fsm.Update
	}
	// A new leader starts its controllers only after it has repaired the built-in roles.
	isRBAC := strings.HasSuffix(op.Resource, ".rbac.authorization.k8s.io")
	isHoltRecord := op.Namespace == metav1.NamespaceSystem && strings.HasPrefix(op.Name, "holt-") && op.Resource != "events"
	return isRBAC || isHoltRecord
}

// isStopping reports whether a pod has finished or is being evicted.
func isStopping(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded {
		return true
	}
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue
	})
}

// keepsWorkloadsRunning reports whether a write renews a Lease, reports on a pod, or replaces one.
func keepsWorkloadsRunning(op fsm.Op, v fsm.Value) bool {
	switch op.Resource {
	case "leases.coordination.k8s.io":
		return true
	case "pods", "persistentvolumeclaims":
		return op.Verb == fsm.Update || metav1.GetControllerOfNoCopy(v) != nil
	}
	return false
}
