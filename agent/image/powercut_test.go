package image_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// An imported image may have no other copy, so it cannot be fetched again like a pulled one.
func TestAnImportedImageSurvivesAPowerCut(t *testing.T) {
	dir, inside := nstest.OwnMounts(t)
	if !inside {
		return
	}
	disk := filepath.Join(dir, "disk")
	runProgram(t, "mkfs.ext4", "-q", disk, "16M")
	s := openStore(t, mountDisk(t, disk), image.Options{})
	mustImport(t, s, fixture{name: "holt.local/x:1", layers: [][]byte{tarOf(t, file("a", "kept"))}}.oci(t))

	// The copy lacks whatever the file system still holds in memory.
	survivor := filepath.Join(dir, "survivor")
	runProgram(t, "cp", disk, survivor)
	root := mountDisk(t, survivor)
	pretendToReboot(t, root)

	s = openStore(t, root, image.Options{})
	images := s.List()
	if len(images) != 1 {
		t.Fatalf("after the power cut, the store has the images %v", names(s))
	}
	if got := mustRead(t, filepath.Join(mount(t, s, images[0]), "a")); got != "kept" {
		t.Errorf("after the power cut, the file holds %q", got)
	}
}

// pretendToReboot makes the store's unsynced layers look as if an earlier boot had unpacked them.
func pretendToReboot(t *testing.T, root string) {
	t.Helper()
	marks, err := filepath.Glob(filepath.Join(root, "layers", "*", "unsettled"))
	testkit.Must(t, err)
	for _, mark := range marks {
		testkit.Must(t, os.Remove(mark))
		testkit.Must(t, os.Symlink("another boot", mark))
	}
}

// mountDisk mounts the file system in a file until the end of the test, and returns its directory.
func mountDisk(t *testing.T, disk string) string {
	t.Helper()
	dir := t.TempDir()
	runProgram(t, "mount", "-o", "loop", disk, dir)
	t.Cleanup(func() { testkit.Must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

func runProgram(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", name, err, out)
	}
}
