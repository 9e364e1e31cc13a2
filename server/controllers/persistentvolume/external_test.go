package persistentvolume_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func ofDriver(pv *volume) {
	pv.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: "d", VolumeHandle: pv.Name}}
}

func TestAStaticCSIVolumeIsLeftForItsDriverToDelete(t *testing.T) {
	f := newFixture(t)
	f.Create(newVolume("v", "1Gi", ofDriver, policy(corev1.PersistentVolumeReclaimDelete)), newClaim("c", "1Gi"))
	f.expect("c=Bound:v v=Bound:c")
	f.Delete(ct.Get[*claim](f.Cluster, "c"))
	f.expect("v=Released:c")
}

func TestANewClaimGetsTheStateOfAVolumeThatIsBeingChanged(t *testing.T) {
	f := newFixture(t)
	f.Create(newVolume("v", "2Gi", ofDriver, func(pv *volume) {
		pv.Annotations = map[string]string{"volume.alpha.kubernetes.io/pre-resize-capacity": "1Gi"}
		pv.Spec.VolumeAttributesClassName = new("fast")
	}), newClaim("c", "2Gi", func(c *claim) { c.Spec.VolumeAttributesClassName = new("fast") }), newClaim("a-plain", "1Gi"))
	f.expect("a-plain=Pending: c=Bound:v v=Bound:c")
	if s := ct.Get[*claim](f.Cluster, "c").Status; s.Capacity.Storage().String() != "1Gi" || *s.CurrentVolumeAttributesClassName != "fast" {
		t.Errorf("%+v", s)
	}
	f.Delete(ct.Get[*volume](f.Cluster, "v"))
	f.expect("a-plain=Pending: c=Lost:v")
	if s := ct.Get[*claim](f.Cluster, "c").Status; s.CurrentVolumeAttributesClassName != nil {
		t.Errorf("%+v", s)
	}
}

func TestASharedClaimGetsAnNFSVolume(t *testing.T) {
	f := newFixture(t)
	f.Create(newVolume("disk", "1Gi"), newVolume("share", "5Gi", modes(corev1.ReadWriteMany), func(pv *volume) {
		pv.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{NFS: &corev1.NFSVolumeSource{Server: "nas", Path: "/"}}
		pv.Spec.MountOptions = []string{"hard"}
	}), newClaim("c", "1Gi", func(c *claim) { c.Spec.AccessModes[0] = corev1.ReadWriteMany }))
	f.expect("c=Bound:share disk=Available: share=Bound:c")
}
