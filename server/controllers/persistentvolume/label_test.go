package persistentvolume_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func (f *fixture) wantLabel(id string, want volumedata.Label) {
	f.Helper()
	if got := volumedata.LabelOfRecord(ct.Get[*record](f.Cluster, id)); got != want {
		f.Fatalf("the label is %+v, want %+v", got, want)
	}
}

func (f *fixture) namespaceUID() types.UID {
	return volumeutil.Namespace(f.Store.View(), "default").UID
}

func TestARecordHasItsLabelFromTheStart(t *testing.T) {
	f := imageFixture(t, "a")
	f.Create(newClaim("c", "1G", ofClass("sized"), selected("a")))
	id := volumeutil.VolumeName(ct.Get[*claim](f.Cluster, "c"))
	for steps := 0; steps < 10 && len(ct.List[*record](f.Cluster)) == 0; steps++ {
		f.loop.Step()
	}
	first := volumedata.LabelOfRecord(ct.Get[*record](f.Cluster, id))
	f.wantBound(id)
	if want := volumedata.LabelOf(ct.Get[*volume](f.Cluster, id)); first != want {
		t.Errorf("the first label is %+v, want %+v", first, want)
	}
}

func TestALabelShowsAnUnfinishedImport(t *testing.T) {
	f := imageFixture(t, "a")
	id := f.provisioned("c", "1Gi", "sized", "a")
	want := volumedata.Label{Namespace: "default", Claim: "c", Class: "sized", NamespaceUID: f.namespaceUID(), Bytes: gib, Incomplete: true}
	ct.Edit(f.Cluster, "c", func(c *claim) { c.Annotations[transfer.IncompleteAnnotation] = "true" })
	f.settle()
	f.wantLabel(id, want)

	ct.Edit(f.Cluster, "c", func(c *claim) { delete(c.Annotations, transfer.IncompleteAnnotation) })
	f.settle()
	want.Incomplete = false
	f.wantLabel(id, want)
}

func TestALabelFollowsItsVolumeAndOutlivesIt(t *testing.T) {
	f := imageFixture(t, "a")
	id := f.provisioned("c", "1Gi", "sized", "a")
	f.edit(id, format)
	want := volumedata.Label{Namespace: "default", Claim: "c", Class: "sized", NamespaceUID: f.namespaceUID(), Bytes: gib}

	ct.Edit(f.Cluster, id, func(r *record) { r.Annotations = nil }) // as v0.3.0 leaves it
	ct.Edit(f.Cluster, id, func(pv *volume) { delete(pv.Annotations, volumedata.NamespaceAnnotation) })
	f.settle()
	f.wantLabel(id, want)

	ct.Edit(f.Cluster, "c", func(c *claim) { c.Spec.Resources.Requests = sizeOf("2Gi") })
	f.settle()
	f.edit(id, makeImages)
	f.wantLabel(id, want) // the agent is about to write the record
	f.edit(id, format)
	want.Bytes = 2 * gib
	f.wantLabel(id, want)

	ct.Edit(f.Cluster, id, policy(corev1.PersistentVolumeReclaimRetain))
	f.settle()
	want.Retain = true
	f.wantLabel(id, want)

	f.Remove(ct.Get[*claim](f.Cluster, "c"))
	f.settle()
	released := ct.Get[*volume](f.Cluster, id)
	want.Released = released.Status.LastPhaseTransitionTime.UTC()
	f.Delete(released)
	f.settle()
	f.wantLabel(id, want)
}

func TestOnlyAGenericEphemeralVolumeIsMarkedEphemeral(t *testing.T) {
	for _, class := range []string{"local", "sized"} {
		f := imageFixture(t, "a")
		pod := ct.Pod("p", nil)
		template := &corev1.PersistentVolumeClaimTemplate{Spec: newClaim("", "1Gi").Spec}
		pod.Spec.Volumes = []corev1.Volume{
			{Name: "scratch", VolumeSource: corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{VolumeClaimTemplate: template}}},
			{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "p-data"}}},
		}
		f.Create(localClass("local"), pod)
		owner := metav1.NewControllerRef(ct.Get[*corev1.Pod](f.Cluster, "p"), corev1.SchemeGroupVersion.WithKind("Pod"))
		for name, want := range map[string]bool{"p-scratch": true, "p-data": false} {
			id := f.provisioned(name, "1Gi", class, "a", func(c *claim) { c.OwnerReferences = []metav1.OwnerReference{*owner} })
			if got := volumedata.LabelOf(ct.Get[*volume](f.Cluster, id)).Ephemeral; got != want {
				t.Errorf("%s of class %s: ephemeral is %t", name, class, got)
			}
		}
	}
}
