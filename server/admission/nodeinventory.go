package admission

import (
	"slices"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// restrictedInventory lets a node write a CSINode or a ResourceSlice that describes this node. Its Node may own the object.
func restrictedInventory(node, described string, a *Attributes) string {
	if described != node {
		return "may only write the " + a.Kind.Resource + " of its own node"
	}
	if a.Object == nil || equality.Semantic.DeepEqual(a.Object.GetOwnerReferences(), owners(a.Old)) {
		return ""
	}
	isOtherOwner := func(owner metav1.OwnerReference) bool {
		return owner.APIVersion != "v1" || owner.Kind != "Node" || owner.Name != node
	}
	if slices.ContainsFunc(a.Object.GetOwnerReferences(), isOtherOwner) {
		return "may only set an owner reference to itself"
	}
	return ""
}

// nodeOfSlice returns the node of the stored slice, or of a new slice. Validation rejects a change of the node.
func nodeOfSlice(a *Attributes) string {
	slice, ok := a.Old.(*resourcev1.ResourceSlice)
	if !ok {
		slice, ok = a.Object.(*resourcev1.ResourceSlice)
	}
	if !ok || slice.Spec.NodeName == nil {
		return ""
	}
	return *slice.Spec.NodeName
}
