package fence

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// UnfencedAnnotation of an exclusive pod says why its node does not have to stop it. No leader assumes that such a pod
	// is dead. The annotation is never removed, because a node that is cut off would not learn of that.
	UnfencedAnnotation = "holt.dev/unfenced"
	// OnlyNode is the value of UnfencedAnnotation for a pod whose node was the only one in the cluster.
	OnlyNode = "OnlyNode"
	// AgreedAnnotation of a Node has the value Version. The leader writes it for agents of v0.4.0, which otherwise fence
	// every exclusive pod and choose no witnesses.
	AgreedAnnotation = "holt.dev/fencing-agreed"
)

// Fenced reports whether the pod's node stops the pod when the node is cut off.
func Fenced(pod *corev1.Pod) bool { return Exclusive(pod) && pod.Annotations[UnfencedAnnotation] == "" }

// KeepUnfenced makes sure that an update does not fence a pod that its node may know as unfenced. That is a pod that
// has the annotation, or that a StatefulSet adopts.
func KeepUnfenced(pod, old *corev1.Pod) {
	if old.Spec.NodeName == "" || Fenced(old) || !Fenced(pod) {
		return
	}
	reason := old.Annotations[UnfencedAnnotation]
	if reason == "" {
		reason = "Adopted"
	}
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, UnfencedAnnotation, reason)
}
