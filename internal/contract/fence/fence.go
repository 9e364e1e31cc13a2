package fence

import (
	"math"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

// Annotation of a Node says that its agent fences pods by this package's rules. Other nodes, such as virtual ones, may keep
// running pods without a server, so their pods are never assumed dead.
const Annotation = "holt.dev/fences-pods"

// Version is the value of Annotation for agents that know unfenced pods and witnesses. Earlier releases write "true".
const Version = "2"

const (
	// least is the shortest term: a change of leader, a restart of a server and a busy machine fit into it.
	least = 10 * time.Second
	// forever is the term of a pod that tolerates its node's silence without an end.
	forever = math.MaxInt64 / 4
	// dying is how long the kernel may take to end processes that it has killed.
	dying = time.Second
	// The rates of two machines' clocks may differ by one part in drift. That is a hundred times the usual difference.
	drift = 100
)

// Exclusive reports whether the pod must not run twice.
func Exclusive(pod *corev1.Pod) bool {
	for i := range pod.OwnerReferences {
		ref := &pod.OwnerReferences[i]
		if ref.Controller != nil && *ref.Controller && ref.Kind == "StatefulSet" {
			return true
		}
	}
	return false
}

// Lost reports whether the cluster has given up the node: its Ready condition is Unknown.
func Lost(node *corev1.Node) bool {
	c := podrules.NodeReadyCondition(node)
	return c != nil && c.Status == corev1.ConditionUnknown
}

// Term is how long the pod's containers may run after the agent began to ask whether they may: as long as the pod
// tolerates that its node is unreachable, and 10 s at least.
func Term(pod *corev1.Pod) time.Duration {
	shortest, _ := tolerated(pod)
	return max(least, shortest)
}

// Dead is how long after its node was given up no process of the pod is left. The agent may not know of a change
// of the tolerations, so validation refuses a change that shortens this time.
func Dead(pod *corev1.Pod) time.Duration {
	_, longest := tolerated(pod)
	term := max(least, longest)
	return term + term/drift + dying
}

// tolerated returns the shortest and the longest time that the pod's tolerations have for an unreachable node.
func tolerated(pod *corev1.Pod) (shortest, longest time.Duration) {
	shortest = forever
	for i := range pod.Spec.Tolerations {
		t := &pod.Spec.Tolerations[i]
		if t.Key != "" && t.Key != corev1.TaintNodeUnreachable || t.Effect != "" && t.Effect != corev1.TaintEffectNoExecute {
			continue
		}
		d := time.Duration(forever)
		if t.TolerationSeconds != nil {
			d = time.Duration(min(max(0, *t.TolerationSeconds), forever/int64(time.Second))) * time.Second
		}
		shortest = min(shortest, d)
		longest = max(longest, d)
	}
	return min(shortest, longest), longest
}
