package alerts

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/server/admission"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/volumeprotection"
	"github.com/holt-project/holt/server/objects/features"
)

func TestADeletedClaimWithBackupsIsAProblemUntilItHasDataAgain(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}})
	c.Put(features.List(features.RecoveryPoints))
	newClaim := func(name string, annotations map[string]string) {
		size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
		c.Create(&corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: annotations, Finalizers: []string{admission.ClaimProtection}},
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources: corev1.VolumeResourceRequirements{Requests: size}}})
	}
	newClaim("db", nil)
	newClaim("cache", nil)
	ct.Edit(c, "db", func(claim *corev1.PersistentVolumeClaim) {
		status := volumebackup.Status{Claim: claim.UID, LastGood: c.Now.Add(-5 * time.Minute)}
		claim.Annotations = map[string]string{volumebackup.StatusAnnotation: status.Encode()}
	})
	for _, claim := range ct.List[*corev1.PersistentVolumeClaim](c) {
		c.Delete(claim)
	}
	c.Settle(nil, c.Loop(volumeprotection.NewClaims()))

	problems := deletedClaims(c.Store.View(), c.Now)
	if len(problems) != 1 || problems[0].Command != "holt volume restore db -n default" || !strings.Contains(problems[0].Reason, "5m ago") {
		t.Fatalf("got %+v", problems)
	}
	newClaim("db", volumebackup.Restore{Backup: "b"}.Annotations())
	if problems := deletedClaims(c.Store.View(), c.Now); len(problems) > 0 {
		t.Errorf("during the restore: %+v", problems)
	}
}
