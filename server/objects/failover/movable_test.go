package failover_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/failover"
)

func TestOnlyAReplicatedDiskImageIsMovable(t *testing.T) {
	for _, mirror := range []*copies.Mirror{nil, {Primary: "a"}} {
		c := ct.New(t)
		own := ct.Node("a", 10, c.Now)
		c.Create(own, ct.Node("b", 10, c.Now))
		c.Put(&copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: copies.Spec{Mirror: mirror,
			Copies: []copies.Copy{{Node: "a", State: copies.Current}, {Node: "b", State: copies.Stale}}}})
		c.Put(&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: copies.Driver, VolumeHandle: "v"}}}})
		c.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "c", Namespace: "default"}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"}})
		pod := ct.Pod("p", nil)
		pod.Namespace = "default"
		pod.Spec.NodeName = own.Name
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Controller: new(true)}}
		pod.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "c"}}}}
		if got := failover.Movable(c.Store.View(), pod); got != (mirror != nil) {
			t.Errorf("with the mirror %v, Movable is %v", mirror, got)
		}
	}
}
