package volumearchive

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestArchiveOfEachRelease(t *testing.T) {
	testkit.RequireRoot(t)
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		file, err := os.Open(filepath.Join(dir, "volume.tar"))
		testkit.Must(t, err)
		defer file.Close()
		archive, err := NewReader(file)
		testkit.Must(t, err)
		volume := t.TempDir()
		testkit.Must(t, archive.ExtractDir(t.Context(), volume))
		note, err := os.ReadFile(filepath.Join(volume, "note"))
		if strings.TrimSpace(string(note)) != releasedata.Note || !archive.Hashed() {
			t.Errorf("the note is %q (%v), and Hashed is %t", note, err, archive.Hashed())
		}
	})
}
