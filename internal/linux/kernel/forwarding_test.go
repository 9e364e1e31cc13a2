package kernel

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestARecordThatCannotBeExaminedIsNotOverwritten(t *testing.T) {
	dir := t.TempDir()
	record := filepath.Join(dir, ForwardingFile)
	testkit.Must(t, os.Symlink(record, record))
	if err := SaveForwarding(dir); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want ELOOP", err)
	}
}
