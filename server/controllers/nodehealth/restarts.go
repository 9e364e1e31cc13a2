package nodehealth

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
)

// restarts holds the restarts that agents have announced, by node.
type restarts map[string]restart

type restart struct {
	value string
	ends  time.Time
}

// ends returns until when the node must not be marked as lost, by this leader's clock. It is zero if the agent has
// announced no restart.
func (all restarts) ends(node *corev1.Node, now time.Time) time.Time {
	if value, ok := node.Annotations[fence.RestartAnnotation]; !ok {
		delete(all, node.Name)
	} else if last := all[node.Name]; last.value != value {
		all[node.Name] = restart{value, later(last.ends, now.Add(fence.RestartGrace(value)))}
	}
	return all[node.Name].ends
}
