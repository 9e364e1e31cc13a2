package kernelfile_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/linux/kernelfile"
	"github.com/holt-project/holt/internal/testkit"
)

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if _, err := kernelfile.Read(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if _, err := kernelfile.Read(filepath.Dir(path)); err == nil {
		t.Error("a folder was read")
	}
	for _, lines := range []int{0, 1, 2000} {
		want := bytes.Repeat([]byte("a line\n"), lines)
		testkit.Must(t, os.WriteFile(path, want, 0o600))
		if got, err := kernelfile.Read(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
		}
	}
}
