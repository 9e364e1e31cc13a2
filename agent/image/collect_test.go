package image_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
)

// smallDisk is a file system of its own, gone at the end of the test.
func smallDisk(t *testing.T, bytes int64) string {
	t.Helper()
	testkit.RequireRoot(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("mode=700,size=%d", bytes)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// pullSized pulls an image whose one layer has so many bytes, all of them named for it.
func pullSized(t *testing.T, r *testRegistry, s *image.Store, name string, size int) image.Image {
	t.Helper()
	r.pushed(t, name, tarOf(t, file(strings.Trim(name, ":1"), strings.Repeat(name[:1], size))))
	img, err := s.Pull(t.Context(), r.host+"/"+name, image.Auth{})
	if err != nil {
		t.Fatal(err)
	}
	return img
}

func names(s *image.Store) []string {
	out := []string{}
	for _, img := range s.List() {
		for _, n := range img.Names {
			if !strings.Contains(n, "@") {
				out = append(out, n[strings.LastIndex(n, "/")+1:])
			}
		}
	}
	return out
}

func TestPruneLeavesWhatIsUsedPinnedOrYoung(t *testing.T) {
	r := startRegistry(t)
	root := t.TempDir()
	old := image.Options{RetryDelay: time.Millisecond, MinAge: time.Nanosecond}
	s := openStore(t, root, old)
	mount(t, s, pullSized(t, r, s, "used:1", 10))
	pullSized(t, r, s, "idle:1", 1000)
	mustImport(t, s, small(t, "holt.local/pinned:1", "one").oci(t))
	// Another process knows as much as this one.
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	young := openStore(t, root, quick)
	if freed, err := young.Prune(t.Context()); freed != 0 || err != nil {
		t.Errorf("freed %d bytes of young images, %v", freed, err)
	}
	if err := young.Close(); err != nil {
		t.Fatal(err)
	}
	s = openStore(t, root, old)
	if freed, err := s.Prune(t.Context()); freed != 1000 || err != nil {
		t.Errorf("freed %d bytes, %v; want 1000", freed, err)
	}
	if got := strings.Join(names(s), " "); !strings.Contains(got, "used:1") || !strings.Contains(got, "pinned:1") || strings.Contains(got, "idle") {
		t.Errorf("left are %s", got)
	}
	if err := s.Remove(t.Context(), r.host+"/used:1"); !errors.Is(err, image.ErrInUse) {
		t.Errorf("removing a mounted image: %v", err)
	}
	if left := entriesOf(t, filepath.Join(root, "tmp")); len(left) > 0 {
		t.Errorf("tmp holds %v", left)
	}
}

func TestCollectFreesTheLongestUnusedFirst(t *testing.T) {
	r := startRegistry(t)
	const mib = 1 << 20
	root := smallDisk(t, 32*mib)
	s := openStore(t, root, image.Options{RetryDelay: time.Millisecond, MinAge: time.Nanosecond})
	for _, name := range []string{"a:1", "b:1", "c:1", "d:1"} {
		img := pullSized(t, r, s, name, 5*mib)
		dir := filepath.Join(t.TempDir(), "c")
		if _, err := s.Mount(t.Context(), img, dir); err != nil {
			t.Fatal(err)
		}
		if err := s.Unmount(dir); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Collect(t.Context()); err != nil || len(s.List()) != 4 {
		t.Errorf("a disk with room: %v, %v", names(s), err)
	}
	again := filepath.Join(t.TempDir(), "c") // a is now the one that was used last
	img, _ := s.Lookup(r.host + "/a:1")
	if _, err := s.Mount(t.Context(), img, again); err != nil {
		t.Fatal(err)
	}
	if err := s.Unmount(again); err != nil {
		t.Fatal(err)
	}
	ballast := writeFile(t, filepath.Join(root, "ballast"), make([]byte, 8*mib))
	if err := s.Collect(t.Context()); err != nil {
		t.Error(err)
	}
	left := map[string]bool{}
	for _, n := range names(s) {
		left[n] = true
	}
	if diff := cmp.Diff(map[string]bool{"a:1": true, "c:1": true, "d:1": true}, left); diff != "" {
		t.Errorf("images (-want +got):\n%s", diff)
	}
	mount(t, s, img)
	if freed, err := s.Prune(t.Context()); freed != 10*mib || err != nil {
		t.Errorf("freed %d bytes, %v; want two images", freed, err)
	}
	writeFile(t, ballast, make([]byte, 23*mib))
	if err := s.Collect(t.Context()); !errors.Is(err, image.ErrDiskFull) || len(s.List()) != 1 {
		t.Errorf("with nothing more to remove: %v, left %v", err, names(s))
	}
}
