package nodepaths

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMoveEntriesKeepsWhatItCannotList(t *testing.T) {
	from := filepath.Join(t.TempDir(), "logs")
	if err := os.WriteFile(from, []byte("not a directory"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := moveEntries(from, t.TempDir()); err == nil {
		t.Error("moveEntries succeeded on a regular file")
	}
	if _, err := os.Stat(from); err != nil {
		t.Errorf("the file was removed: %v", err)
	}
}
