package datadir_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/linux/datadir"
)

func TestLock(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "data")
	release, err := datadir.Lock(dir, "server")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := datadir.Lock(dir, "server"); err == nil || !strings.Contains(err.Error(), "in use by another server") {
		t.Errorf("taken twice: %v", err)
	}
	release()
	release, err = datadir.Lock(dir, "server")
	if err != nil {
		t.Fatalf("after its release: %v", err)
	}
	release()
}
