package diagnosis_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func TestATerminatingClaimFirstSaysWhatHappensToItsData(t *testing.T) {
	const adopt = ".* holt volume adopt v mine -n default"
	const patch = ` \$ kubectl patch pv v -p .*"Retain"`
	for name, test := range map[string]struct {
		retain, trash, ephemeral, foreign bool
		want                              string
	}{
		"trash":     {trash: true, want: "go to the trash, and be erased after 3d.* => to keep the data" + adopt + patch},
		"no trash":  {want: "erased immediately, because the trash is off => to keep the data" + adopt + patch},
		"ephemeral": {trash: true, ephemeral: true, want: "erased immediately, because ephemeral" + adopt + patch},
		"foreign":   {trash: true, foreign: true, want: "may be erased immediately.* volumeName: v" + patch},
		"retained":  {retain: true, want: "pod web still uses it => the data will be kept" + adopt + ` \$ kubectl delete pod/web`},
	} {
		t.Run(name, func(t *testing.T) {
			c := ct.New(t)
			claim := myClaim()
			claim.UID = "mine"
			claim.DeletionTimestamp = new(metav1.Now())
			claim.Finalizers = []string{"kubernetes.io/pvc-protection"}
			c.Put(claim)
			user := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}}
			user.Spec.NodeName = "a"
			user.Spec.Volumes = []corev1.Volume{{Name: "data"}}
			user.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name}
			c.Put(user)
			pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
			pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/volumes/v"}
			pv.Spec.ClaimRef = volumeutil.Reference(claim)
			pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
			if test.retain {
				pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
			}
			if !test.foreign {
				pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a"}
			}
			if test.ephemeral {
				pv.Annotations[volumedata.EphemeralAnnotation] = "true"
			}
			c.Put(pv)
			if test.trash {
				c.Put(volumedata.TrashSetting(72 * time.Hour))
			}
			key := fsm.Key{Resource: "persistentvolumeclaims", Namespace: "default", Name: "mine"}
			wantFirst(t, c, diagnosis.Examiner{}, key, test.want)
			findingWith(t, c, nil, key.Resource, "pod web still uses it")
		})
	}
}
