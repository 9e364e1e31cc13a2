package admission_test

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/server/admission"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestTheRemovalOfANodeNamesWhatItLoses(t *testing.T) {
	c := ct.New(t)
	c.Put(folderOf("n1"))
	here := copies.Copy{Node: "n1", State: copies.Current}
	there := copies.Copy{Node: "n2", State: copies.Current}
	for name, spec := range map[string]copies.Spec{
		"deleted":    {Copies: []copies.Copy{here}},
		"elsewhere":  {Copies: []copies.Copy{there}},
		"replicated": {Copies: []copies.Copy{here, there}, Mirror: &copies.Mirror{}},
		"taken":      {Copies: []copies.Copy{here}, Snapshot: true},
	} {
		record := &copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
		if name == "deleted" {
			record.DeletionTimestamp = new(metav1.Now())
		}
		c.Put(record)
	}
	a := &admission.Attributes{Operation: admission.Delete, Old: nodeObject("n1"), View: c.Store.View()}
	const unless = "unless node n1 returns, volume "
	want := []string{unless + "v loses its data", unless + "replicated loses one of its two copies", unless + "snapshot taken loses its data"}
	if err := admission.NodeRemoval(t.Context(), a); err != nil || !slices.Equal(a.Warnings, want) {
		t.Errorf("got %q and %v", a.Warnings, err)
	}
}
