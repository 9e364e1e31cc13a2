package volumeprotection_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/admission"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/volumeprotection"
)

// withEphemeralClaim returns a cluster with the pod p and its bound claim p-v.
func withEphemeralClaim(t *testing.T) (*ct.Cluster, *ct.Loop) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	spec := corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources: corev1.VolumeResourceRequirements{Requests: size}}
	pod := ct.Pod("p", nil)
	pod.Finalizers = []string{metav1.FinalizerDeleteDependents}
	pod.Spec.NodeName = "n"
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: spec}}}}}
	c.Create(pod)
	c.Create(&corev1.PersistentVolumeClaim{Spec: spec, ObjectMeta: metav1.ObjectMeta{Name: "p-v", Finalizers: []string{admission.ClaimProtection},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}}})
	ct.EditStatus(c, "p-v", func(claim *corev1.PersistentVolumeClaim) { claim.Status.Phase = corev1.ClaimBound })
	return c, c.Loop(volumeprotection.NewClaims())
}

func TestAPodThatIsDeletedInTheForegroundLetsItsClaimGo(t *testing.T) {
	c, loop := withEphemeralClaim(t)
	c.Delete(ct.Get[*corev1.Pod](c, "p"))
	c.Delete(ct.Get[*corev1.PersistentVolumeClaim](c, "p-v"))
	c.Settle(nil, loop)
	ct.Get[*corev1.PersistentVolumeClaim](c, "p-v")
	c.Remove(ct.Get[*corev1.Pod](c, "p")) // as its agent does
	c.Settle(nil, loop)
	ct.Get[*corev1.Pod](c, "p")
	if _, there := ct.Find[*corev1.PersistentVolumeClaim](c, "p-v"); there {
		t.Error("the pod and its claim wait for each other")
	}
}

func TestAClaimSaysSinceWhenItIsUnused(t *testing.T) {
	c, loop := withEphemeralClaim(t)
	want := func(status corev1.ConditionStatus) {
		t.Helper()
		since := c.Now
		c.Settle(nil, loop)
		c.Now = c.Now.Add(time.Hour)
		c.Idle(loop)
		got := ct.Get[*corev1.PersistentVolumeClaim](c, "p-v").Status.Conditions
		if len(got) != 1 || got[0].Type != corev1.PersistentVolumeClaimUnused || got[0].Status != status || !got[0].LastTransitionTime.Time.Equal(since) {
			t.Fatalf("%+v", got)
		}
	}
	want(corev1.ConditionFalse)
	ct.EditStatus(c, "p", func(p *corev1.Pod) { p.Status.Phase = corev1.PodSucceeded })
	want(corev1.ConditionTrue)
}
