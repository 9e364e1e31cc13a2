package auth_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/attachment"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

func storeOf(t *testing.T, objects ...fsm.Value) *fsm.Store {
	t.Helper()
	r := kinds.Builtin()
	var command fsm.Command
	for _, obj := range objects {
		op, err := writepath.CreateOp(r.Of(obj), obj)
		if err != nil {
			t.Fatal(err)
		}
		command.Ops = append(command.Ops, op)
	}
	data, err := command.Encode()
	if err != nil {
		t.Fatal(err)
	}
	s := fsm.New(r.Schema(), 0)
	if _, err := s.Apply(1, data); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestNodesReachTheDriverObjectsOfTheirPodsAlone(t *testing.T) {
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Name: name} }
	secret := func(name string) *corev1.SecretReference {
		return &corev1.SecretReference{Namespace: "driver", Name: name}
	}
	source := &corev1.CSIPersistentVolumeSource{Driver: "d", VolumeHandle: "h", NodeStageSecretRef: secret("stage"),
		NodePublishSecretRef: secret("publish"), NodeExpandSecretRef: secret("expand"), ControllerPublishSecretRef: secret("attach")}
	z := auth.NewAuthorizer(storeOf(t,
		&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"}, Spec: corev1.PodSpec{NodeName: "n1",
			ResourceClaims: []corev1.PodResourceClaim{{Name: "a", ResourceClaimName: new("named")}},
			Volumes: []corev1.Volume{
				{VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}},
				{VolumeSource: corev1.VolumeSource{CSI: &corev1.CSIVolumeSource{NodePublishSecretRef: &corev1.LocalObjectReference{Name: "inline"}}}}}},
			Status: corev1.PodStatus{ResourceClaimStatuses: []corev1.PodResourceClaimStatus{{Name: "b", ResourceClaimName: new("generated")}},
				ExtendedResourceClaimStatus: &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: "extended"}}},
		&corev1.PersistentVolume{ObjectMeta: named("v"), Spec: corev1.PersistentVolumeSpec{
			ClaimRef: &corev1.ObjectReference{Namespace: "default", Name: "data"}, PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: source}}},
		&storagev1.VolumeAttachment{ObjectMeta: named("attached"), Spec: storagev1.VolumeAttachmentSpec{NodeName: "n1"}},
		&resourcev1.ResourceSlice{ObjectMeta: named("local"), Spec: resourcev1.ResourceSliceSpec{NodeName: new("n1")}},
		&resourcev1.ResourceSlice{ObjectMeta: named("shared")},
	).View, rules{})
	const (
		attachments = "volumeattachments.storage.k8s.io"
		csiNodes    = "csinodes.storage.k8s.io"
	)
	const (
		claims = "resourceclaims.resource.k8s.io"
		slices = "resourceslices.resource.k8s.io"
	)
	for _, c := range []struct {
		what    auth.Attributes
		allowed string // the nodes that may
	}{
		{on("get", "secrets", "driver", "stage", ""), "n1"},
		{on("get", "secrets", "driver", "publish", ""), "n1"},
		{on("get", "secrets", "driver", "expand", ""), "n1"},
		{on("get", "secrets", "default", "inline", ""), "n1"},
		{on("get", "secrets", "driver", "attach", ""), ""},
		{on("get", "secrets", "default", "stage", ""), ""},
		{on("get", "configmaps", "driver", "stage", ""), ""},
		{on("patch", "persistentvolumeclaims", "default", "data", "status"), "n1"},
		{on("patch", "persistentvolumeclaims", "default", "data", ""), ""},
		{on("watch", "csidrivers.storage.k8s.io", "", "", ""), "n1 n2"},
		{on("update", "csidrivers.storage.k8s.io", "", "d", ""), ""},
		{on("create", csiNodes, "", "", ""), "n1 n2"},
		{on("update", csiNodes, "", "n2", ""), "n2"},
		{on("list", csiNodes, "", "", ""), ""},
		{on("get", attachments, "", "attached", ""), "n1"},
		{on("watch", attachments, "", "attached", ""), "n1"},
		{on("get", attachments, "", "missing", ""), "n1 n2"},
		{on("watch", attachments, "", attachment.Name(source, "n1"), ""), "n1"},
		{on("watch", attachments, "", attachment.Name(source, "n2"), ""), ""},
		{on("list", attachments, "", "", ""), ""},
		{on("update", attachments, "", "attached", "status"), ""},
		{on("get", claims, "default", "named", ""), "n1"},
		{on("get", claims, "default", "generated", ""), "n1"},
		{on("get", claims, "default", "extended", ""), "n1"},
		{on("get", claims, "other", "named", ""), ""},
		{on("update", claims, "default", "named", "status"), ""},
		{on("create", slices, "", "", ""), "n1 n2"},
		{on("delete", slices, "", "local", ""), "n1"},
		{on("update", slices, "", "shared", ""), ""},
		{selecting("spec.nodeName=n1,spec.driver=d", on("deletecollection", slices, "", "", "")), "n1"},
		{on("deletecollection", slices, "", "", ""), ""},
	} {
		a := c.what
		a.Resource, a.Group, _ = strings.Cut(a.Resource, ".")
		for _, node := range []string{"n1", "n2"} {
			a.User = user("system:node:"+node, auth.NodesGroup)
			if got, reason := z.Authorize(t.Context(), a); got != strings.Contains(c.allowed, node) {
				t.Errorf("%+v: got %v (%s)", a, got, reason)
			}
		}
	}
}
