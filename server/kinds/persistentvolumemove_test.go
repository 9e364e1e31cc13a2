package kinds

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

func TestOnlyAnActiveMoveChangesAVolumesNode(t *testing.T) {
	folder := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "v", Annotations: map[string]string{
			localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}},
		Spec: corev1.PersistentVolumeSpec{NodeAffinity: localvolume.Affinity("a"),
			PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/a/v"}}}}
	move := func(to string, active bool) *corev1.PersistentVolume {
		return localvolume.WithMove(folder, localvolume.Move{ID: "1", From: "a", To: to, Active: active})
	}
	moved := localvolume.Moved(move("b", true), "/b")
	renamed := localvolume.Moved(move("b", true), "/b")
	renamed.Spec.Local.Path = "/b/other"
	for name, c := range map[string]struct {
		old, next *corev1.PersistentVolume
		valid     bool
	}{
		"switched":       {move("b", true), moved, true},
		"cancelled":      {move("b", true), move("b", false), true},
		"without a move": {folder, moved, false},
		"too late":       {move("b", false), moved, false},
		"another target": {move("c", true), moved, false},
		"another folder": {move("b", true), renamed, false},
	} {
		if errs := validatePersistentVolumeUpdate(c.next, c.old); (len(errs) == 0) != c.valid {
			t.Errorf("%s: %v", name, errs)
		}
	}
}

func TestAnAdoptionPointsAVolumeToItsOwnDirectoryOnAnotherNode(t *testing.T) {
	local := &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "v", Annotations: map[string]string{
			localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}},
		Spec: corev1.PersistentVolumeSpec{NodeAffinity: localvolume.Affinity("a"),
			PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/a/v"}}}}
	moving := localvolume.WithMove(local, localvolume.Move{ID: "move", From: "a", To: "b", Active: true})
	adopted := localvolume.Adopted(local, "1", "b", "/b")
	edit := func(v *corev1.PersistentVolume, change func(*corev1.PersistentVolume)) *corev1.PersistentVolume {
		v = v.DeepCopy()
		change(v)
		return v
	}
	handMade := edit(local, func(v *corev1.PersistentVolume) { v.Annotations = nil })
	withoutTarget := localvolume.WithMove(local, localvolume.Move{ID: "move", From: "a", Active: true})
	for name, c := range map[string]struct {
		old, next *corev1.PersistentVolume
		valid     bool
	}{
		"adopted":                {local, adopted, true},
		"unchanged afterwards":   {adopted, adopted, true},
		"adopted again":          {adopted, localvolume.Adopted(adopted, "2", "c", "/c"), true},
		"target of a move":       {moving, localvolume.Adopted(moving, "1", "b", "/b"), true},
		"third node in a move":   {moving, localvolume.Adopted(moving, "1", "c", "/c"), true},
		"the same ID again":      {adopted, localvolume.Adopted(adopted, "1", "c", "/c"), false},
		"not provisioned":        {handMade, adopted, false},
		"another directory":      {local, edit(adopted, func(v *corev1.PersistentVolume) { v.Spec.Local.Path = "/b/other" }), false},
		"another affinity":       {local, edit(adopted, func(v *corev1.PersistentVolume) { v.Spec.NodeAffinity = localvolume.Affinity("c") }), false},
		"another target":         {local, localvolume.WithMove(adopted, localvolume.Move{ID: "1", From: "a", To: "c", Adopted: true}), false},
		"without a local source": {withoutTarget, edit(adopted, func(v *corev1.PersistentVolume) { v.Spec.Local = nil }), false},
	} {
		if errs := validatePersistentVolumeUpdate(c.next, c.old); (len(errs) == 0) != c.valid {
			t.Errorf("%s: %v", name, errs)
		}
	}
}
