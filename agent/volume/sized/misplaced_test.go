package sized_test

import (
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

func TestNoPodGetsAnImageThatWasLastUsedElsewhere(t *testing.T) {
	n := newNode(t, "ext4", 96*mib)
	n.makeSmall("v", "ext4")
	n.Change("v", func(v *copies.VolumeCopies) { v.Annotations = map[string]string{volumedata.LastUsedOnAnnotation: "b"} })
	n.refuses("v", "last used on node b")

	n.Change("v", func(v *copies.VolumeCopies) { v.Annotations = nil })
	n.use("a", "v")
	n.release("a", "v")
}
