package bootstrap

import (
	"fmt"
	"testing"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

func TestStorageClassesAreAddedOnce(t *testing.T) {
	c := ct.New(t)
	c.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "replicated"}, Provisioner: "example.com/own"})
	add := func(want string) {
		t.Helper()
		err := addStorageClasses(t.Context(), systemObjects{kinds.Builtin(), c.Store.View, c.Propose})
		got := ""
		for _, class := range ct.List[*storagev1.StorageClass](c) {
			got += fmt.Sprintf("%s=%s ", class.Name, class.Provisioner)
		}
		if got != want || err != nil {
			t.Fatalf("got %q and %v, want %q", got, err, want)
		}
	}
	add("replicated=example.com/own sized=volumes.holt.dev ")
	c.Remove(ct.Get[*storagev1.StorageClass](c, "sized"))
	add("replicated=example.com/own ")
}
