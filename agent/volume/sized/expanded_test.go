package sized_test

import (
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

func TestARecordFromBeforeAnExpansionShrinksNothing(t *testing.T) {
	n := withData(t, 1)
	n.resize("v", 2*blockSize)
	n.awaitCapacity("v", 2*blockSize)

	n.restore(copyOn(here, 1, copies.Current))
	n.awaitCapacity("v", 2*blockSize)
	if spec := n.Spec("v"); spec.On(here).Size != 2*blockSize {
		t.Errorf("the record is %+v", spec)
	}
	n.wantText(n.ImagePath("v"), "kept")
}
