package admission_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// folderOf is a volume that is a folder of the node.
func folderOf(node string, change ...func(*corev1.PersistentVolume)) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "v", Finalizers: []string{localvolume.Finalizer}, Annotations: map[string]string{
			localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: node}},
		Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/data/v"}}}}
	for _, f := range change {
		f(pv)
	}
	return pv
}

func TestANodeSaysOfItsVolumesOnlyWhatHasBecomeOfThem(t *testing.T) {
	now := metav1.Now()
	going := func(pv *corev1.PersistentVolume) { pv.DeletionTimestamp = &now }
	free := func(pv *corev1.PersistentVolume) { pv.Finalizers = nil }
	protected := func(pv *corev1.PersistentVolume) {
		pv.Finalizers = []string{admission.VolumeProtection, localvolume.Finalizer}
	}
	made := func(pv *corev1.PersistentVolume) { pv.Annotations[localvolume.MadeAnnotation] = "true" }
	move := func(from string, active bool) func(*corev1.PersistentVolume) {
		return func(pv *corev1.PersistentVolume) {
			*pv = *localvolume.WithMove(pv, localvolume.Move{ID: "1", From: from, To: "n2", Active: active})
		}
	}
	for name, c := range map[string]struct {
		op       admission.Operation
		sub      string
		next     *corev1.PersistentVolume
		old      *corev1.PersistentVolume
		accepted bool
	}{
		"made":                 {admission.Update, "", folderOf("n1", made), folderOf("n1"), true},
		"done":                 {admission.Update, "", folderOf("n1", going, free), folderOf("n1", going), true},
		"move begun":           {admission.Update, "", folderOf("n1", move("n1", true)), folderOf("n1"), true},
		"move cancelled":       {admission.Update, "", folderOf("n1", move("n1", false)), folderOf("n1", move("n1", true)), true},
		"move from elsewhere":  {admission.Update, "", folderOf("n1", move("n3", true)), folderOf("n1"), false},
		"move switched":        {admission.Update, "", localvolume.Moved(folderOf("n1", move("n1", true)), "/data"), folderOf("n1", move("n1", true)), false},
		"not made after all":   {admission.Update, "", folderOf("n1"), folderOf("n1", made), false},
		"done too early":       {admission.Update, "", folderOf("n1", free), folderOf("n1"), false},
		"unprotected":          {admission.Update, "", folderOf("n1", going, free), folderOf("n1", going, protected), false},
		"another's":            {admission.Update, "", folderOf("n2", made), folderOf("n2"), false},
		"taken over":           {admission.Update, "", folderOf("n1"), folderOf("n2"), false},
		"status":               {admission.Update, "status", folderOf("n1"), folderOf("n1"), false},
		"created":              {admission.Create, "", folderOf("n1"), nil, false},
		"given to another":     {admission.Update, "", folderOf("n1", func(pv *corev1.PersistentVolume) { pv.Spec.ClaimRef = &corev1.ObjectReference{Name: "x"} }), folderOf("n1"), false},
		"of another retention": {admission.Update, "", folderOf("n1", func(pv *corev1.PersistentVolume) { pv.Spec.PersistentVolumeReclaimPolicy = "Retain" }), folderOf("n1"), false},
	} {
		a := &admission.Attributes{Operation: c.op, Kind: kinds.Builtin().ByStore("persistentvolumes"), Subresource: c.sub, Name: "v", Object: c.next,
			User: auth.User{Name: "system:node:n1", Groups: []string{"system:nodes"}}}
		if c.old != nil {
			a.Old = c.old
		}
		if err := admission.NodeRestriction()(t.Context(), a); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}
