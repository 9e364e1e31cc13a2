package install

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestAPathThatCannotBeExaminedIsNotRecordedAsHolts(t *testing.T) {
	root := t.TempDir()
	testkit.Must(t, os.Mkdir(filepath.Join(root, "etc"), 0o755))
	testkit.Must(t, os.Symlink("bin", filepath.Join(root, "bin")))
	f, err := openFiles(root)
	testkit.Must(t, err)
	before := len(f.recorded)
	if err := f.link("holt", "/bin/kubectl"); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want ELOOP", err)
	}
	if len(f.recorded) != before {
		t.Errorf("the record lists %q", f.recorded)
	}
}
