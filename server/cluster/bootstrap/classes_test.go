package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"testing"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/consensus"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
)

func TestStorageClassesAreAddedOnceAllServersKnowThem(t *testing.T) {
	c := ct.New(t)
	c.Create(&storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "replicated"}, Provisioner: "example.com/own"})
	add := func(refusal error, want string) {
		t.Helper()
		err := addStorageClasses(t.Context(), systemObjects{kinds.Builtin(), c.Store.View, c.Propose}, func(context.Context, consensus.Feature) error { return refusal })
		got := ""
		for _, class := range ct.List[*storagev1.StorageClass](c) {
			got += fmt.Sprintf("%s=%s ", class.Name, class.Provisioner)
		}
		if got != want || !errors.Is(err, refusal) {
			t.Fatalf("got %q and %v, want %q", got, err, want)
		}
	}
	add(errors.New("a server is too old"), "replicated=example.com/own ")
	add(nil, "replicated=example.com/own sized=volumes.holt.dev ")
	c.Remove(ct.Get[*storagev1.StorageClass](c, "sized"))
	add(nil, "replicated=example.com/own ")
}
