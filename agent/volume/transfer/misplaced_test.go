package transfer

import (
	"testing"

	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumedata"
)

func TestAnOutdatedDirectoryIsNotExported(t *testing.T) {
	w := newWorld(t)
	pv := w.backup()
	pv.Annotations[volumedata.LastUsedOnAnnotation] = "b"
	w.restore(pv)
	_, err := w.a.open(t.Context(), subject{transfer.Directory, pv.Name}, false)
	wantConflict(t, err, "last used on node b")
}
