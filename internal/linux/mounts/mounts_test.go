package mounts_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit"
)

func TestCheckTellsAFailureFromAMissingMount(t *testing.T) {
	dir := t.TempDir()
	for path, want := range map[string]bool{"/proc": true, dir: false, dir + "/missing": false, dir + "/missing/below": false} {
		if got, err := mounts.Check(path); got != want || err != nil {
			t.Errorf("%s: got %t, %v, want %t", path, got, err, want)
		}
	}

	loop := filepath.Join(dir, "loop")
	testkit.Must(t, os.Symlink("loop", loop))
	if _, err := mounts.Check(filepath.Join(loop, "mount")); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("below a link to itself: got %v, want ELOOP", err)
	}
}
