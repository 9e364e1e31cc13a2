package kinds

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/localvolume"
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
