package auth

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/localvolume"
)

// ownVolume lets a node follow the volumes that are its folders, say what has become of them (admission checks what), and
// read those whose claims its pods use.
func (z *Authorizer) ownVolume(node string, a Attributes) (bool, string) {
	if (a.Verb == "list" || a.Verb == "watch") && a.Subresource == "" {
		return asksFor(a.Fields, localvolume.NodeField, node), "a node may only list volumes with the field selector " + localvolume.NodeField + "=" + node
	}
	if a.Subresource != "" || a.Verb != "get" && a.Verb != "update" {
		return false, "a node may only read volumes, and update those that are its folders"
	}
	o, ok := z.view().Get(fsm.Key{Resource: "persistentvolumes", Name: a.Name})
	if !ok {
		return true, "" // let the API say that it is not there
	}
	pv := o.Value.(*corev1.PersistentVolume)
	if localvolume.NodeOf(pv) == node {
		return true, ""
	}
	ref := pv.Spec.ClaimRef
	return a.Verb == "get" && ref != nil && z.claims(node, ref.Namespace, ref.Name), "no pod on node '" + node + "' uses the volume"
}

// claims reports whether a pod on the node uses the claim.
func (z *Authorizer) claims(node, namespace, claim string) bool {
	for o := range z.view().ByIndex("pods", "node", node) {
		pod := o.Value.(*corev1.Pod)
		if o.Namespace == namespace && slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
			return v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == claim ||
				v.Ephemeral != nil && pod.Name+"-"+v.Name == claim
		}) {
			return true
		}
	}
	return false
}
