package admission

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
)

// restrictedMirror lets an agent create only mirrors of its static pods. A mirror is bound to the agent's node, owned by
// that node, and refers to no API object. Otherwise a compromised node could read any Secret through a pod.
func restrictedMirror(node string, a *Attributes) string {
	pod, ok := a.Object.(*corev1.Pod)
	if !ok {
		return "may only create mirror pods"
	}
	if _, mirror := pod.Annotations[corev1.MirrorPodAnnotationKey]; !mirror {
		return "can only create mirror pods: the pod does not have the annotation " + corev1.MirrorPodAnnotationKey
	}
	if pod.Spec.NodeName != node {
		return "can only create pods with spec.nodeName set to itself"
	}
	if reason := restrictedOwner(node, a, pod); reason != "" {
		return reason
	}
	if what := apiReference(pod); what != "" {
		return "can not create pods that reference " + what
	}
	return ""
}

// restrictedOwner checks that a mirror pod's only owner is its Node.
func restrictedOwner(node string, a *Attributes, pod *corev1.Pod) string {
	if len(pod.OwnerReferences) != 1 {
		return "can only create pods with a single owner reference set to itself"
	}
	owner := pod.OwnerReferences[0]
	switch {
	case owner.APIVersion != "v1" || owner.Kind != "Node" || owner.Name != node:
		return "can only create pods with an owner reference set to itself"
	case owner.Controller == nil || !*owner.Controller:
		return "can only create pods with a controller owner reference set to itself"
	case owner.BlockOwnerDeletion != nil && *owner.BlockOwnerDeletion:
		return "must not set blockOwnerDeletion on an owner reference"
	}
	o, ok := a.View.Get(fsm.Key{Resource: "nodes", Name: node})
	if !ok || o.Value.GetUID() != owner.UID {
		return "can only create pods that are owned by its current Node object; this pod's owner reference has a different UID"
	}
	return ""
}

func projectsCredential(s corev1.VolumeProjection) bool {
	return s.ServiceAccountToken != nil || s.ClusterTrustBundle != nil || s.PodCertificate != nil
}

// apiReference returns the resource of the first API object that the pod refers to, or "" if there is none.
func apiReference(pod *corev1.Pod) string {
	switch {
	case pod.Spec.ServiceAccountName != "":
		return "serviceaccounts"
	case len(podrules.References(pod, "secrets")) > 0:
		return "secrets"
	case len(podrules.References(pod, "configmaps")) > 0:
		return "configmaps"
	case len(pod.Spec.ResourceClaims) > 0:
		return "resourceclaims"
	}
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		switch {
		case v.PersistentVolumeClaim != nil, v.Ephemeral != nil:
			return "persistentvolumeclaims"
		case v.CSI != nil:
			return "csidrivers (via CSI volumes)"
		case v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, projectsCredential):
			return "serviceaccounts (via projected volumes)"
		}
	}
	return ""
}
