package auth

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
)

// readsTrashSetting reports whether a request gets the ConfigMap that tells nodes to keep the data of deleted volumes.
func readsTrashSetting(a Attributes) bool {
	getsConfigMap := a.Verb == "get" && a.Group == "" && a.Resource == "configmaps" && a.Subresource == ""
	return getsConfigMap && a.Namespace == volumedata.TrashNamespace && a.Name == volumedata.TrashName
}

// ownVolume lets a node list, watch and update its own local volumes. Admission checks the content of an update. The node
// may also get a volume that is moving to or from it, or whose claim one of its pods uses.
func (z *Authorizer) ownVolume(node string, a Attributes) (bool, string) {
	if (a.Verb == "list" || a.Verb == "watch") && a.Subresource == "" {
		return selectsOnly(a.Fields, localvolume.NodeField, node), "a node may only list volumes with the field selector " + localvolume.NodeField + "=" + node
	}
	getsOrUpdates := a.Verb == "get" || a.Verb == "update"
	if a.Subresource != "" || !getsOrUpdates {
		return false, "a node may only read volumes and update its own local volumes"
	}
	o, ok := z.view().Get(fsm.Key{Resource: "persistentvolumes", Name: a.Name})
	if !ok {
		return true, "" // let the API respond with 404
	}
	pv := o.Value.(*corev1.PersistentVolume)
	move := localvolume.MoveOf(pv)
	readsMovingVolume := a.Verb == "get" && (move.From == node || move.To == node)
	if localvolume.NodeOf(pv) == node || readsMovingVolume {
		return true, ""
	}
	ref := pv.Spec.ClaimRef
	return a.Verb == "get" && ref != nil && z.podUsesClaim(node, ref.Namespace, ref.Name), "no pod on node '" + node + "' uses the volume"
}

// ownRecord lets a node read and update the VolumeCopies with a copy on it. Other records hold the secrets of other nodes.
// A node may not patch, because a patch needs no resourceVersion.
func (z *Authorizer) ownRecord(node string, a Attributes) bool {
	if a.Subresource != "" {
		return false
	}
	switch a.Verb {
	case "list", "watch":
		return selectsOnly(a.Fields, copies.NodeField, node)
	case "get", "update":
		o, found := z.view().Get(fsm.Key{Resource: copies.Store, Name: a.Name})
		return !found || o.Value.(*copies.VolumeCopies).Spec.On(node) != nil
	}
	return false
}

// podUsesClaim reports whether a pod on the node uses the claim.
func (z *Authorizer) podUsesClaim(node, namespace, claim string) bool {
	for o := range z.view().ByIndex("pods", "node", node) {
		if o.Namespace == namespace && slices.Contains(podrules.VolumeClaims(o.Value.(*corev1.Pod)), claim) {
			return true
		}
	}
	return false
}

// CSIVolumes returns the CSI PersistentVolumes behind a pod's claims. It follows the volume's claimRef, because the
// author of a claim can name any volume.
func CSIVolumes(v fsm.View, pod *corev1.Pod) (sources []*corev1.CSIPersistentVolumeSource) {
	for _, claim := range podrules.VolumeClaims(pod) {
		for o := range v.ByIndex("persistentvolumes", "claim", pod.Namespace+"/"+claim) {
			if source := o.Value.(*corev1.PersistentVolume).Spec.CSI; source != nil {
				sources = append(sources, source)
			}
		}
	}
	return sources
}

// usesCSIVolume reports whether a pod on the node uses a CSI PersistentVolume that matches.
func (z *Authorizer) usesCSIVolume(node string, match func(*corev1.CSIPersistentVolumeSource) bool) bool {
	view := z.view()
	for o := range view.ByIndex("pods", "node", node) {
		if slices.ContainsFunc(CSIVolumes(view, o.Value.(*corev1.Pod)), match) {
			return true
		}
	}
	return false
}

// mountsWith reports whether the node needs the Secret for a volume. The Secrets of a driver's controller are not for nodes.
func (z *Authorizer) mountsWith(node string, secret corev1.SecretReference) bool {
	isSecret := func(ref *corev1.SecretReference) bool { return ref != nil && *ref == secret }
	return z.usesCSIVolume(node, func(s *corev1.CSIPersistentVolumeSource) bool {
		return isSecret(s.NodeStageSecretRef) || isSecret(s.NodePublishSecretRef) || isSecret(s.NodeExpandSecretRef)
	})
}

// ownAttachment lets a node read its VolumeAttachments by name, and watch for an attachment that one of its pods needs.
func (z *Authorizer) ownAttachment(node string, a Attributes) bool {
	if !slices.Contains(readVerbs, a.Verb) || a.Subresource != "" || a.Name == "" {
		return false
	}
	if o, ok := z.view().Get(fsm.Key{Resource: a.Resource + "." + a.Group, Name: a.Name}); ok {
		return o.Value.(*storagev1.VolumeAttachment).Spec.NodeName == node
	}
	return a.Verb == "get" || z.usesCSIVolume(node, func(s *corev1.CSIPersistentVolumeSource) bool {
		return attachment.Name(s, node) == a.Name
	})
}

// ownCSINode lets a node maintain the CSINode with its own name. Admission checks the name of a new CSINode.
func ownCSINode(node string, a Attributes) bool {
	if a.Subresource != "" {
		return false
	}
	switch a.Verb {
	case "create":
		return true
	case "get", "update", "patch", "delete":
		return a.Name == node
	}
	return false
}
