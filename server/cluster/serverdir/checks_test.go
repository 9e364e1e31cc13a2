package serverdir_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/cluster/serverdir"
)

func TestAFailedCheckForAnInterruptedRestoreIsAnError(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	testkit.Must(t, os.WriteFile(file, nil, 0o600))
	if err := serverdir.Dir(file).CheckRestoreFinished(); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("got %v, want the error from Lstat", err)
	}
}
