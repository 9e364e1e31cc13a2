package transfer

import (
	"bytes"
	"compress/gzip"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/volumearchive"
)

const testHeadroom = 75 * mib

// crowdWithHeadroom is crowd on a node that evicts pods below testHeadroom. The result points to the least free space that the
// agent has seen.
func (w *world) crowdWithHeadroom(s *Service) *uint64 {
	w.crowd(s)
	least := uint64(math.MaxUint64)
	s.Headroom = func(int64) int64 {
		free, _, err := datadir.Space(s.Dir)
		testkit.Must(w.T, err)
		least = min(least, free)
		return testHeadroom
	}
	return &least
}

func (w *world) emptyTrash() { w.trash.MakeRoom(w.Context(), "", func() bool { return false }) }

func (w *world) addLargeFile() {
	testkit.Must(w.T, os.WriteFile(filepath.Join(w.a.Dir, "v", "large"), bytes.Repeat([]byte("x"), 30*mib), 0o600))
}

func wantConflict(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !apierrors.IsConflict(err) || !strings.Contains(err.Error(), part) {
			t.Fatalf("got %v, want a conflict with %q", err, part)
		}
	}
}

func TestAMoveKeepsTheEvictionHeadroom(t *testing.T) {
	w := newWorld(t)
	w.crowdWithHeadroom(w.b)
	w.addLargeFile()
	w.announce()
	wantConflict(t, w.tryReceive(), "needs 31 MiB", "room for only 0 MiB", "Erasing the 80 MiB in its trash would not be enough")
	w.wantTrash(4)

	w.emptyTrash()
	err := w.tryReceive()
	wantConflict(t, err, "room for only 23 MiB")
	if strings.Contains(err.Error(), "trash") {
		t.Errorf("the trash is empty, but the error is %v", err)
	}
	wantConflict(t, w.put(w.b, "receive", "move=1", &w.archive), "room for only 23 MiB") // without an estimate
	w.wantHolders("a")
}

func TestAnImportStopsBeforeTheEvictionThreshold(t *testing.T) {
	for _, compressed := range []bool{false, true} {
		w := newWorld(t)
		dir := filepath.Join(w.a.Dir, "v")
		w.addLargeFile()
		testkit.Must(t, volumearchive.WriteDir(&w.archive, dir))
		archive := &w.archive
		if compressed {
			archive = &bytes.Buffer{}
			out := gzip.NewWriter(archive)
			_, err := io.Copy(out, &w.archive)
			testkit.Must(t, err)
			testkit.Must(t, out.Close())
		}
		leastFree := w.crowdWithHeadroom(w.a)
		w.emptyTrash()
		testkit.Must(t, os.Mkdir(dir, 0o777))
		w.write()

		wantConflict(t, w.put(w.a, "import", "overwrite=true", archive), "node a has room for only 23 MiB")
		if *leastFree < testHeadroom {
			t.Errorf("compressed=%t: only %d bytes were free", compressed, *leastFree)
		}
		w.wantHolders("a")
		w.wantSettled()
	}
}

func TestFilesForABlockVolumeAreAConflict(t *testing.T) {
	var archive bytes.Buffer
	testkit.Must(t, volumearchive.WriteDir(&archive, t.TempDir()))
	image := filepath.Join(t.TempDir(), "image")
	testkit.Must(t, os.WriteFile(image, []byte("old"), 0o600))
	wantConflict(t, imageAt(image).fill(t.Context(), &archive), "the archive holds files")
}
