package node

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/noderules"
	"github.com/holt-project/holt/internal/linux/slowness"
)

// Health holds the conditions that the agent reports for its node.
type Health struct {
	// Pressures are what the node is short of.
	Pressures []corev1.NodeConditionType
	// NotReady is why the node admits no pods, or empty if it is ready.
	NotReady string
	// Slow is the message of the condition of a slow CPU; empty if the CPU is fast.
	Slow string
	// Rules says which network rules or routes the kernel lacks; nil if it has all.
	Rules error
	// Unreachable says which node's pods cannot be reached, and Fault why. Unencrypted names a node whose handshake is missing.
	Unreachable, Unencrypted string
	Fault                    nodenet.Fault
}

// pressures are the conditions in the kubelet's words, which people and programs search for.
var pressures = []struct {
	condition               corev1.NodeConditionType
	badReason, goodReason   string
	badMessage, goodMessage string
}{
	{corev1.NodeMemoryPressure, "KubeletHasInsufficientMemory", "KubeletHasSufficientMemory",
		"kubelet has insufficient memory available", "kubelet has sufficient memory available"},
	{corev1.NodeDiskPressure, "KubeletHasDiskPressure", "KubeletHasNoDiskPressure",
		"kubelet has disk pressure", "kubelet has no disk pressure"},
	{corev1.NodePIDPressure, "KubeletHasInsufficientPID", "KubeletHasSufficientPID",
		"kubelet has insufficient PID available", "kubelet has sufficient PID available"},
}

// setConditions sets the conditions that the agent owns.
func (h Health) setConditions(s *corev1.NodeStatus, now metav1.Time) {
	for _, p := range pressures {
		if slices.Contains(h.Pressures, p.condition) {
			set(s, p.condition, corev1.ConditionTrue, p.badReason, p.badMessage, now)
		} else {
			set(s, p.condition, corev1.ConditionFalse, p.goodReason, p.goodMessage, now)
		}
	}
	setProblem(s, slowness.NodeCondition, "AgentWaitsForCPU", h.Slow, now)
	setProblem(s, noderules.Condition, "RulesNotApplied", problemText(h.Rules), now)
	setProblem(s, nodenet.PodsUnreachable, string(h.Fault), h.Unreachable, now)
	setProblem(s, nodenet.EncryptionPending, "NoHandshake", h.Unencrypted, now)
	if h.NotReady != "" {
		set(s, corev1.NodeReady, corev1.ConditionFalse, "KubeletNotReady", h.NotReady, now)
		return
	}
	set(s, corev1.NodeReady, corev1.ConditionTrue, "KubeletReady", "kubelet is posting ready status", now)
}
