package transfer

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/volumearchive"
)

// dirWith returns a new directory whose file has this text.
func dirWith(t *testing.T, text string) string {
	dir := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "file"), []byte(text), 0o600))
	return dir
}

func (w *world) importText(text string) {
	var archive bytes.Buffer
	testkit.Must(w.T, volumearchive.WriteDir(&archive, dirWith(w.T, text)))
	testkit.Must(w.T, w.put(w.a, "import", "overwrite=true", &archive))
}

// wantReplaced checks the text of each directory that has gone to the trash.
func (w *world) wantReplaced(texts ...string) {
	w.Helper()
	if len(w.trash.replaced) != len(texts) {
		w.Fatalf("the trash has %q, want the texts %q", w.trash.replaced, texts)
	}
	for i, dir := range w.trash.replaced {
		wantText(w.T, filepath.Join(dir, "file"), texts[i])
	}
}

func TestReplacedDataGoesToTheTrash(t *testing.T) {
	w := newWorld(t)
	w.pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "data"}
	w.importText("imported")
	job := restoreJob(transfer.Directory, "1")
	job.InPlace = true
	testkit.Must(t, w.a.Restore(t.Context(), job, fakeSnapshot{text: "backup"}))
	wantText(t, filepath.Join(w.a.Dir, "v", "file"), "backup")
	w.wantReplaced("x", "imported")
	w.wantSettled()
	if w.trash.label.Namespace != "shop" || w.trash.label.Claim != "data" {
		t.Errorf("the old data has the label %+v", w.trash.label)
	}

	testkit.Must(t, os.Remove(filepath.Join(w.a.Dir, "v", "file")))
	w.importText("into an empty volume")
	w.trash.isOff = true
	w.importText("without a trash")
	w.wantReplaced("x", "imported")
	w.wantSettled()
}

func TestAnInterruptedReplacementKeepsTheOldData(t *testing.T) {
	w := newWorld(t)
	c := content{path: filepath.Join(w.a.Dir, "v"), workDir: w.a.workDir(dirV)}
	inode, err := inodeOf(c.path)
	testkit.Must(t, err)

	// The agent has crashed just before the exchange.
	testkit.Must(t, w.a.begin(dirV))
	testkit.Must(t, os.Rename(dirWith(t, "new"), filepath.Join(c.workDir, replacedName(inode))))
	w.settle(w.a)
	w.wantSettled()
	w.wantReplaced()
	w.wantHolders("a")

	// The agent has crashed just after the exchange, and then cannot find out whether the trash is on.
	testkit.Must(t, w.a.begin(dirV))
	testkit.Must(t, c.replace(t.Context(), dirWith(t, "new")))
	w.trash.err = errors.New("no server answers")
	if err := w.a.Settle(t.Context(), nil, nil); !errors.Is(err, w.trash.err) {
		t.Fatalf("the cleanup has returned %v", err)
	}
	w.trash.err = nil
	w.settle(w.a)
	w.wantSettled()
	w.wantReplaced("x")
}
