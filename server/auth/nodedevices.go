package auth

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
)

// usesDevices reports whether a pod on the node uses the ResourceClaim.
func (z *Authorizer) usesDevices(node string, a Attributes) bool {
	for o := range z.view().ByIndex("pods", "node", node) {
		if o.Namespace == a.Namespace && slices.Contains(podrules.ResourceClaims(o.Value.(*corev1.Pod)), a.Name) {
			return true
		}
	}
	return false
}

// ownSlice lets a node maintain its own ResourceSlices. Admission checks the node of a new slice.
func (z *Authorizer) ownSlice(node string, a Attributes) bool {
	if a.Subresource != "" {
		return false
	}
	switch a.Verb {
	case "list", "watch", "deletecollection":
		return selectsOnly(a.Fields, resourcev1.ResourceSliceSelectorNodeName, node)
	case "get", "update", "patch", "delete":
		o, ok := z.view().Get(fsm.Key{Resource: a.Resource + "." + a.Group, Name: a.Name})
		if !ok {
			return false
		}
		name := o.Value.(*resourcev1.ResourceSlice).Spec.NodeName
		return name != nil && *name == node
	}
	return a.Verb == "create"
}
