package admission_test

import (
	"context"
	"maps"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// rightInName grants each user the one right that its name spells out.
type rightInName struct{}

func (rightInName) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	return a.User.Name == a.Verb+" "+a.Resource+"/"+a.Subresource+" "+a.Name, ""
}

func TestOnlySchedulersAndImportsPlaceADiskImage(t *testing.T) {
	c := ct.New(t)
	c.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "sized"}, Provisioner: copies.Driver},
		&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "csi"}, Provisioner: "example.com"})
	requested := map[string]string{selectednode.Annotation: "a", transfer.IncompleteAnnotation: "true"}
	elsewhere := map[string]string{selectednode.Annotation: "b"}
	for name, test := range map[string]struct {
		user, class  string // a control loop has no user
		stored, want map[string]string
	}{
		"a user":                      {"tenant", "sized", nil, nil},
		"a class that does not exist": {"tenant", "later", nil, nil},
		"a user changes the node":     {"tenant", "sized", elsewhere, elsewhere},
		"a user changes nothing":      {"tenant", "sized", requested, requested},
		"another driver":              {"tenant", "csi", nil, requested},
		"an import":                   {"update nodes/proxy a", "sized", nil, requested},
		"a right on another node":     {"update nodes/proxy b", "sized", nil, nil},
		"a second scheduler":          {"create pods/binding ", "sized", elsewhere, requested},
		"an adoption":                 {"create persistentvolumes/ ", "sized", nil, requested},
		"a StatefulSet's template":    {"", "sized", nil, nil},
		"the scheduler":               {"", "sized", elsewhere, requested},
	} {
		claim := func(annotations map[string]string) *corev1.PersistentVolumeClaim {
			return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: maps.Clone(annotations)},
				Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: &test.class}}
		}
		a := &admission.Attributes{User: auth.User{Name: test.user}, Operation: admission.Create, Namespace: "shop",
			Object: claim(requested), View: c.Store.View()}
		if test.user != "" {
			a.Caller = struct{ admission.Caller }{}
		}
		if test.stored != nil {
			a.Operation = admission.Update
			a.Old = claim(test.stored)
		}
		testkit.Must(t, admission.ClaimPlacement(rightInName{})(t.Context(), a))
		warned := len(a.Warnings) > 0
		dropped := !maps.Equal(test.want, requested)
		if got := a.Object.GetAnnotations(); !maps.Equal(got, test.want) || warned != dropped {
			t.Errorf("%s: got %v with the warnings %q, want %v", name, got, a.Warnings, test.want)
		}
	}
}

func TestATenantRestoresWithinItsShares(t *testing.T) {
	c := ct.New(t)
	c.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "sized"}, Provisioner: copies.Driver})
	tainted := ct.Node("tainted", 10, time.Now())
	tainted.Spec.Taints = []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
	cordoned := ct.Node("cordoned", 10, time.Now())
	cordoned.Spec.Unschedulable = true
	for _, node := range []*corev1.Node{ct.Node("open", 10, time.Now()), tainted, cordoned} {
		c.Put(node)
	}
	for node, want := range map[string]string{"open": "open", "tainted": "", "cordoned": "", "missing": ""} {
		claim := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{StorageClassName: new("sized")}}
		claim.Annotations = volumebackup.Restore{Backup: "1", Volume: "source"}.Annotations()
		claim.Annotations[selectednode.Annotation] = node
		a := &admission.Attributes{User: auth.User{Name: "tenant"}, Caller: struct{ admission.Caller }{}, Operation: admission.Create,
			Namespace: "shop", Object: claim, View: c.Store.View()}
		testkit.Must(t, admission.ClaimPlacement(rightInName{})(t.Context(), a))
		if got := claim.Annotations; got[transfer.IncompleteAnnotation] != transfer.WithinShares || got[selectednode.Annotation] != want {
			t.Errorf("a restore on node %s has the annotations %v", node, got)
		}
	}
}
