package kinds_test

import (
	"fmt"
	"testing"
)

// The pod's node may be cut off, and would keep the pod running for the longer time.
func TestTheTolerationOfAFencedPodCannotShrink(t *testing.T) {
	k := find(t, "pods")
	const pod = `{metadata: {annotations: {%s}, ownerReferences: [{kind: StatefulSet, controller: true}]}, spec: {nodeName: "%s",
		tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: %s}]}}`
	for _, c := range []struct{ annotation, node, from, to, want string }{
		{"", "a", "3600", "2", "cannot shorten how long a fenced pod tolerates"},
		{"", "a", "null", "3600", "cannot shorten how long a fenced pod tolerates"},
		{"", "a", "60", "3600", ""},
		{"", "a", "10", "2", ""},
		{"", "", "3600", "2", ""},
		{"holt.dev/unfenced: BoundToNode", "a", "3600", "2", ""},
	} {
		old := parse(t, k, fmt.Sprintf(pod, c.annotation, c.node, c.from))
		next := parse(t, k, fmt.Sprintf(pod, c.annotation, c.node, c.to))
		wantError(t, k.ValidateUpdate(next, old), c.want)
	}
}

func TestAStatusUpdateLeavesAPodUnfenced(t *testing.T) {
	k := find(t, "pods")
	pod := parse(t, k, `{metadata: {annotations: {holt.dev/unfenced: BoundToNode}, ownerReferences: [{kind: StatefulSet, controller: true}]},
		spec: {nodeName: a}}`)
	k.Subresources["status"].Meta(pod, parse(t, k, `{}`))
	if got := pod.GetAnnotations(); got["holt.dev/unfenced"] != "BoundToNode" {
		t.Errorf("annotations %v", got)
	}
}
