package transfer

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/contract/transfer"
)

func TestUnreadableWorkDirIsAnError(t *testing.T) {
	s := &Service{Dir: t.TempDir()}
	v := subject{transfer.Directory, "data"}
	if begun, err := s.hasWorkDir(v); begun || err != nil {
		t.Fatalf("before begin: got %t, %v; want false", begun, err)
	}
	if err := s.begin(v); err != nil {
		t.Fatal(err)
	}
	if begun, err := s.hasWorkDir(v); !begun || err != nil {
		t.Fatalf("after begin: got %t, %v; want true", begun, err)
	}

	s = &Service{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(s.Dir, WorkDir), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if begun, err := s.hasWorkDir(v); begun || !errors.Is(err, syscall.ENOTDIR) {
		t.Fatalf("with a file in the way: got %t, %v; want ENOTDIR", begun, err)
	}
}

func TestUnreadablePodDirIsAnError(t *testing.T) {
	s := &Service{PodsDir: t.TempDir()}
	mountPoint := filepath.Join(s.PodsDir, "pod", "volumes", "local", "data")
	for _, dir := range []string{mountPoint, mountPoint + "2"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(s.PodsDir, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := s.mountPoints("data"); err != nil || !slices.Equal(got, []string{mountPoint}) {
		t.Fatalf("got %q, %v; want only %s", got, err, mountPoint)
	}

	// Even root cannot read a link that points to itself.
	if err := os.Symlink("loop", filepath.Join(s.PodsDir, "loop")); err != nil {
		t.Fatal(err)
	}
	if got, err := s.mountPoints("data"); !errors.Is(err, syscall.ELOOP) {
		t.Fatalf("with an unreadable directory: got %q, %v; want ELOOP", got, err)
	}
}
