package kinds

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// essential reports whether a write is still accepted when the state is full. Essential writes are those needed to mark a
// lost node, replace its pods, send traffic to the new pods, and administer the servers. Events are not essential.
func essential(op fsm.Op, v fsm.Value) bool {
	switch op.Resource {
	case "nodes", "leases.coordination.k8s.io", "endpoints", "endpointslices.discovery.k8s.io", "persistentvolumes",
		"volumeattachments.storage.k8s.io", copies.Store:
		return true
	case "pods", "persistentvolumeclaims":
		return op.Verb == fsm.Update || metav1.GetControllerOfNoCopy(v) != nil
	case "deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps", "replicationcontrollers", "jobs.batch",
		"poddisruptionbudgets.policy", "resourcequotas", "services":
		return op.Verb == fsm.Update // their status counts pods, or names a node
	}
	return op.Namespace == metav1.NamespaceSystem && strings.HasPrefix(op.Name, "holt-")
}
