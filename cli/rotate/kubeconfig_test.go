package rotate

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestAPathThatCannotBeExaminedDoesNotCountAsFree(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "loop")
	testkit.Must(t, os.Symlink(dir, dir))
	r := &run{Options: Options{NewKubeconfig: filepath.Join(dir, "kubeconfig")}}
	if err := r.writeKubeconfig(t.Context(), nil); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want ELOOP", err)
	}
}
