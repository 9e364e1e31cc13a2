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

// Version is the value that agents give Annotation. A stored Node may still have "true", until its agent starts again.
const Version = "2"

const (
	// minTerm is the shortest term. It is long enough for a change of leader, a server restart or a busy machine.
	minTerm = 10 * time.Second
	// forever is the term of a pod that tolerates its node's silence indefinitely.
	forever = math.MaxInt64 / 4
	// killTimeout is how long the kernel may take to stop a process after killing it.
	killTimeout = time.Second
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

// Lost reports whether the cluster considers the node lost, which means that its Ready condition is Unknown.
func Lost(node *corev1.Node) bool {
	c := podrules.NodeReadyCondition(node)
	return c != nil && c.Status == corev1.ConditionUnknown
}

// Term returns how long the pod's containers may run, counted from when the agent started asking for permission. It is as
// long as the pod tolerates an unreachable node, but at least 10 seconds.
func Term(pod *corev1.Pod) time.Duration {
	shortest, _ := tolerated(pod)
	return max(minTerm, shortest)
}

// Dead returns how long after a node is declared lost the pod's processes are certain to be gone. A cut-off agent would not
// learn of new tolerations, so validation rejects any change that shortens this time.
func Dead(pod *corev1.Pod) time.Duration {
	_, longest := tolerated(pod)
	term := max(minTerm, longest)
	return term + term/drift + killTimeout
}

// tolerated returns the shortest and the longest time that the pod's tolerations have for an unreachable node.
func tolerated(pod *corev1.Pod) (shortest, longest time.Duration) {
	shortest = forever
	for i := range pod.Spec.Tolerations {
		t := &pod.Spec.Tolerations[i]
		matchesKey := t.Key == "" || t.Key == corev1.TaintNodeUnreachable
		matchesEffect := t.Effect == "" || t.Effect == corev1.TaintEffectNoExecute
		if !matchesKey || !matchesEffect {
			continue
		}
		d := time.Duration(forever)
		if t.TolerationSeconds != nil {
			seconds := min(max(0, *t.TolerationSeconds), forever/int64(time.Second))
			d = time.Duration(seconds) * time.Second
		}
		shortest = min(shortest, d)
		longest = max(longest, d)
	}
	return min(shortest, longest), longest
}
