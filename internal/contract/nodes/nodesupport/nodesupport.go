package nodesupport

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

// HasAgent reports whether Holt's agent runs the node, as opposed to a virtual kubelet.
func HasAgent(n *corev1.Node) bool { return n.Annotations[localvolume.PathAnnotation] != "" }

// Lacks reports whether a Node has an agent without the feature that the annotation stands for. That also holds for a moment during
// an upgrade, between the agent's writes of the annotation and of the status.
func Lacks(n *corev1.Node, annotation string) bool {
	version, ok := n.Annotations[annotation]
	running := n.Status.NodeInfo.ContainerRuntimeVersion // empty until the node has a subnet, and while its agent is being replaced
	rolledBack := running != "" && running != "holt://"+version
	return HasAgent(n) && (!ok || rolledBack)
}
