package node

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/noderules"
	"github.com/holt-project/holt/internal/linux/slowness"
)

// Health is what the agent says of the node besides that it lives.
type Health struct {
	// Pressures are what the node is short of.
	Pressures []corev1.NodeConditionType
	// NotReady is why the node takes no pods; empty if it does.
	NotReady string
	// Slow is the message of the condition of a slow CPU; empty if the CPU is fast.
	Slow string
	// Rules says which network rules or routes the kernel lacks; nil if it has all.
	Rules error
}

// pressures are the conditions in the kubelet's words, which people and programs search for.
var pressures = []struct {
	condition       corev1.NodeConditionType
	scarce, plenty  string // reasons
	scarceMsg, fine string // messages
}{
	{corev1.NodeMemoryPressure, "KubeletHasInsufficientMemory", "KubeletHasSufficientMemory",
		"kubelet has insufficient memory available", "kubelet has sufficient memory available"},
	{corev1.NodeDiskPressure, "KubeletHasDiskPressure", "KubeletHasNoDiskPressure",
		"kubelet has disk pressure", "kubelet has no disk pressure"},
	{corev1.NodePIDPressure, "KubeletHasInsufficientPID", "KubeletHasSufficientPID",
		"kubelet has insufficient PID available", "kubelet has sufficient PID available"},
}

// tell sets the conditions that are the agent's to set.
func (h Health) tell(s *corev1.NodeStatus, now metav1.Time) {
	for _, p := range pressures {
		if slices.Contains(h.Pressures, p.condition) {
			set(s, p.condition, corev1.ConditionTrue, p.scarce, p.scarceMsg, now)
		} else {
			set(s, p.condition, corev1.ConditionFalse, p.plenty, p.fine, now)
		}
	}
	tellProblem(s, slowness.NodeCondition, "AgentWaitsForCPU", h.Slow, now)
	tellProblem(s, noderules.Condition, "RulesNotApplied", problemText(h.Rules), now)
	if h.NotReady != "" {
		set(s, corev1.NodeReady, corev1.ConditionFalse, "KubeletNotReady", h.NotReady, now)
		return
	}
	set(s, corev1.NodeReady, corev1.ConditionTrue, "KubeletReady", "kubelet is posting ready status", now)
}
