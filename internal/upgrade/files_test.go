package upgrade

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestLackOfSpace(t *testing.T) {
	if err := checkSpace(t.TempDir(), 1<<62); err == nil || !strings.Contains(err.Error(), "free up some disk space") {
		t.Errorf("got %v", err)
	}
}

func TestAnInstalledBinaryThatCannotBeCheckedIsNotReplaced(t *testing.T) {
	installed := filepath.Join(t.TempDir(), "holt")
	testkit.Must(t, os.Symlink(installed, installed))
	if err := installRunning(stagingDir(t.TempDir()), installed); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want the error from Stat", err)
	}
	if _, err := os.Readlink(installed); err != nil {
		t.Errorf("the link was replaced: %v", err)
	}
}
