package resourcequota_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

func storageClass(name, provisioner, fsType string) *storagev1.StorageClass {
	return &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Provisioner: provisioner,
		Parameters: map[string]string{"fsType": fsType}}
}

func volumeClaim(name, class, size string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &class,
			Resources: corev1.VolumeResourceRequirements{Requests: amounts("storage=" + size)}}}
}

func exceeded(name, requested, used, limited string) string {
	return fmt.Sprintf("exceeded quota: q, requested: %[1]s=%[2]s, used: %[1]s=%[3]s, limited: %[1]s=%[4]s", name, requested, used, limited)
}

func TestAClaimCountsWithTheSizeOfItsDiskImage(t *testing.T) {
	const ofClass = "sized.storageclass.storage.k8s.io/requests.storage"
	w := newWorld(t, newQuota("requests.storage=100Mi", ofClass+"=17Mi"))
	admitted(t, w.put(fsm.Create, storageClass("sized", copies.Driver, "ext4")),
		w.put(fsm.Create, storageClass("xfs", copies.Driver, "xfs")), w.put(fsm.Create, storageClass("csi", "example.com", "xfs")))
	refused(t, w.create(volumeClaim("x", "xfs", "1")), exceeded("requests.storage", "300Mi", "0", "100Mi"))
	admitted(t, w.create(volumeClaim("other", "csi", "1")), w.create(volumeClaim("a", "sized", "1")))
	refused(t, w.create(volumeClaim("b", "sized", "1")), exceeded(ofClass, "16Mi", "16Mi", "17Mi"))

	resize := func(size string) error {
		c := w.get("persistentvolumeclaims", "a").DeepCopyObject().(*corev1.PersistentVolumeClaim)
		c.Spec.Resources.Requests = amounts("storage=" + size)
		return w.update(c)
	}
	admitted(t, resize("16385Ki"), resize("17Mi"))
	refused(t, resize("17409Ki"), exceeded(ofClass, "1Mi", "17Mi", "17Mi"))
}

func TestClaimsAreCountedAgainWhenTheirClassAppears(t *testing.T) {
	w := newWorld(t, newQuota("requests.storage=20Mi"))
	admitted(t, w.create(volumeClaim("a", "sized", "1")), w.put(fsm.Create, storageClass("sized", copies.Driver, "ext4")))
	refused(t, w.create(volumeClaim("b", "sized", "1")), exceeded("requests.storage", "16Mi", "16Mi", "20Mi"))
}
