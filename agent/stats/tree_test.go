package stats

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit"
)

func TestMeasureTreeAgreesWithAPlainWalk(t *testing.T) {
	dir := t.TempDir()
	for _, folder := range []string{"a/b/c/d", "a/b/e", "a/f", "g", "h/i/j", "many"} {
		testkit.Must(t, os.MkdirAll(filepath.Join(dir, folder), 0o700))
		testkit.Must(t, os.WriteFile(filepath.Join(dir, folder, "file"), make([]byte, 5000), 0o600))
	}
	for i := range 300 { // more names than one call returns
		testkit.Must(t, os.Symlink("/usr", filepath.Join(dir, "many", fmt.Sprintf("%050d", i))))
	}
	for _, top := range []string{dir, dir + "/g", dir + "/missing"} {
		var want size
		testkit.Must(t, filepath.WalkDir(top, func(path string, _ fs.DirEntry, _ error) error {
			var st unix.Stat_t
			if unix.Lstat(path, &st) == nil {
				want.count(&st)
			}
			return nil
		}))
		if got, err := measureTree(t.Context(), top); err != nil || got != want {
			t.Errorf("%s: %+v, %v; want %+v", top, got, err, want)
		}
	}
}
