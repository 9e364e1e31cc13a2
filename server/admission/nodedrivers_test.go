package admission_test

import (
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

func TestNodesWriteOnlyTheirOwnDriverObjects(t *testing.T) {
	csiNode := func(name string) *storagev1.CSINode {
		return &storagev1.CSINode{ObjectMeta: metav1.ObjectMeta{Name: name}}
	}
	slice := func(node *string) *resourcev1.ResourceSlice {
		return &resourcev1.ResourceSlice{Spec: resourcev1.ResourceSliceSpec{NodeName: node}}
	}
	owner := func(name string) metav1.OwnerReference {
		return metav1.OwnerReference{APIVersion: "v1", Kind: "Node", Name: name}
	}
	claim := func(s corev1.PersistentVolumeClaimStatus) fsm.Value { return &corev1.PersistentVolumeClaim{Status: s} }
	unchanged := claim(corev1.PersistentVolumeClaimStatus{})
	grown := claim(corev1.PersistentVolumeClaimStatus{Capacity: corev1.ResourceList{"storage": resource.MustParse("2Gi")},
		AllocatedResourceStatuses: map[corev1.ResourceName]corev1.ClaimResourceStatus{"storage": "NodeResizeInProgress"}})
	generated := func(p *corev1.Pod) { p.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "a"}} }
	extended := func(p *corev1.Pod) { p.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{} }
	for name, c := range map[string]struct {
		next, old fsm.Value
		sub       string
		accepted  bool
	}{
		"its CSINode":             {withOwner(csiNode("n1"), owner("n1")), nil, "", true},
		"another CSINode":         {csiNode("n2"), nil, "", false},
		"another owner":           {withOwner(csiNode("n1"), owner("n2")), csiNode("n1"), "", false},
		"its slice":               {withOwner(slice(new("n1")), owner("n1")), nil, "", true},
		"deleting its slice":      {nil, slice(new("n1")), "", true},
		"deleting another slice":  {nil, slice(new("n2")), "", false},
		"a slice of all nodes":    {slice(nil), nil, "", false},
		"an expansion":            {grown, unchanged, "status", true},
		"a claim itself":          {unchanged, unchanged, "", false},
		"a claim's phase":         {claim(corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimLost}), unchanged, "status", false},
		"the same generated name": {podOn("n1", generated), podOn("n1", generated), "status", true},
		"a generated name":        {podOn("n1", generated), podOn("n1"), "status", false},
		"an extended claim":       {podOn("n1", extended), podOn("n1"), "status", false},
	} {
		a := &admission.Attributes{Operation: admission.Update, Subresource: c.sub, Object: c.next, Old: c.old,
			User: auth.User{Name: "system:node:n1", Groups: []string{auth.NodesGroup}}}
		obj := c.next
		switch {
		case c.old == nil:
			a.Operation = admission.Create
		case c.next == nil:
			a.Operation = admission.Delete
			obj = c.old
		}
		a.Kind = kinds.Builtin().Of(obj)
		if err := admission.NodeRestriction()(t.Context(), a); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNodesAskForTheTokensOfTheirPodsDrivers(t *testing.T) {
	driver := func(name string) fsm.Value {
		return &storagev1.CSIDriver{ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: storagev1.CSIDriverSpec{TokenRequests: []storagev1.TokenRequest{{Audience: name}}}}
	}
	h := hold(t, driver("inline"), driver("bound"), driver("unused"),
		&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
			ClaimRef:               &corev1.ObjectReference{Namespace: "default", Name: "p-scratch"},
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: "bound"}}}},
		podNamed("p", func(p *corev1.Pod) {
			p.Spec.NodeName = "n1"
			p.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{CSI: &corev1.CSIVolumeSource{Driver: "inline"}}},
				{Name: "scratch", VolumeSource: corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{}}}}
		}))
	for audience, allowed := range map[string]bool{"inline": true, "bound": true, "unused": false, "": false} {
		a := &admission.Attributes{User: auth.User{Name: "system:node:n1", Groups: []string{auth.NodesGroup}}, Operation: admission.Create,
			Kind: h.kinds.ByStore("serviceaccounts"), Namespace: "default", Name: "default", Subresource: "token", View: h.store.View(),
			Object: &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{Audiences: []string{audience},
				BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: "v1", Kind: "Pod", Name: "p", UID: "p"}}}}
		if err := admission.NodeRestriction()(t.Context(), a); (err == nil) != allowed {
			t.Errorf("%q: %v", audience, err)
		}
	}
}
