package transfer

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

func TestAnOutdatedDirectoryIsNotExported(t *testing.T) {
	w := newWorld(t)
	pv := w.backup()
	pv.Annotations[volumedata.LastUsedOnAnnotation] = "b"
	w.restore(pv)
	_, err := w.a.open(t.Context(), subject{transfer.Directory, pv.Name}, false)
	wantConflict(t, err, "last used on node b")
}

func TestAnOutdatedDiskImageIsNotMoved(t *testing.T) {
	w := newWorld(t)
	record := w.backup() // the server answers with this object for a record too
	record.Annotations[volumedata.LastUsedOnAnnotation] = "b"
	w.restore(record)
	request := httptest.NewRequest(http.MethodPost, "/?to=c", nil)
	err := w.a.send(httptest.NewRecorder(), request, subject{transfer.Image, record.Name})
	wantConflict(t, err, "last used on node b")
}
