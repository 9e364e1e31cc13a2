package volume

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/testkit"
)

// seedWith returns a directory with an archive of empty entries.
func seedWith(t *testing.T, entries ...tar.Header) string {
	dir := t.TempDir()
	out, err := os.Create(filepath.Join(dir, composepod.SeedFile))
	testkit.Must(t, err)
	compressor := gzip.NewWriter(out)
	archive := tar.NewWriter(compressor)
	for _, entry := range entries {
		testkit.Must(t, archive.WriteHeader(&entry))
	}
	testkit.Must(t, errors.Join(archive.Close(), compressor.Close(), out.Close()))
	return dir
}

func TestSeed(t *testing.T) {
	testkit.RequireRoot(t)
	seed := seedWith(t, tar.Header{Name: "sub", Typeflag: tar.TypeDir}, tar.Header{Name: "sub/file", Mode: 0o444})
	writer := &Owner{UID: 70, GID: 71}
	expectFile := func(t *testing.T, dir string, want bool) {
		t.Helper()
		if _, err := os.Stat(filepath.Join(dir, "sub/file")); (err == nil) != want {
			t.Errorf("the volume has the file: %t", !want)
		}
	}

	t.Run("the first writer owns the files", func(t *testing.T) {
		dir := t.TempDir()
		testkit.Must(t, Seed(t.Context(), seed, dir, nil))
		expectFile(t, dir, true)
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		testkit.Must(t, Seed(t.Context(), seed, dir, &Owner{UID: 80}))
		info, err := os.Stat(filepath.Join(dir, "sub/file"))
		testkit.Must(t, err)
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != 70 || info.Mode() != 0o644 {
			t.Errorf("the file has the owner %d and the mode %v", uid, info.Mode())
		}
	})
	t.Run("an emptied volume stays empty", func(t *testing.T) {
		dir := t.TempDir()
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		testkit.Must(t, os.RemoveAll(filepath.Join(dir, "sub")))
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		expectFile(t, dir, false)
	})
	t.Run("imported files are left alone", func(t *testing.T) {
		dir := t.TempDir()
		testkit.Must(t, os.Mkdir(filepath.Join(dir, "imported"), 0o755))
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		testkit.Must(t, os.Remove(filepath.Join(dir, "imported")))
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		expectFile(t, dir, false)
	})
	t.Run("an interrupted copy is finished", func(t *testing.T) {
		dir := t.TempDir()
		broken := seedWith(t, tar.Header{Name: "sub", Typeflag: tar.TypeDir}, tar.Header{Name: "pipe", Typeflag: tar.TypeFifo})
		if err := Seed(t.Context(), broken, dir, writer); err == nil {
			t.Error("the archive with a pipe is accepted")
		}
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		expectFile(t, dir, true)
	})
	t.Run("only an unfilled volume needs the archive", func(t *testing.T) {
		dir := t.TempDir()
		if err := Seed(t.Context(), t.TempDir(), dir, writer); !errors.Is(err, ErrNoSeed) {
			t.Errorf("got the error %v", err)
		}
		testkit.Must(t, Seed(t.Context(), seed, dir, writer))
		testkit.Must(t, Seed(t.Context(), t.TempDir(), dir, writer))
	})
	t.Run("nothing is written outside", func(t *testing.T) {
		outside := t.TempDir()
		escaping := seedWith(t, tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: outside}, tar.Header{Name: "link/file"})
		err := Seed(t.Context(), escaping, t.TempDir(), writer)
		if written, _ := os.ReadDir(outside); err == nil || len(written) > 0 {
			t.Errorf("got the error %v, and %d files outside", err, len(written))
		}
	})
}

func TestASlowSeedDelaysNoOtherVolume(t *testing.T) {
	slowSeed := t.TempDir()
	pipe := filepath.Join(slowSeed, composepod.SeedFile)
	testkit.Must(t, syscall.Mkfifo(pipe, 0o600))
	slowVolume := t.TempDir()
	var seeds sync.WaitGroup
	defer seeds.Wait()
	seeds.Go(func() { _ = Seed(t.Context(), slowSeed, slowVolume, nil) }) // it fails once the pipe is closed
	writer, err := os.OpenFile(pipe, os.O_WRONLY, 0)
	testkit.Must(t, err)
	defer writer.Close()

	seed := seedWith(t, tar.Header{Name: "file"})
	dir := t.TempDir()
	done := make(chan error, 1)
	seeds.Go(func() { done <- Seed(t.Context(), seed, dir, nil) })
	testkit.Await(t, "the other volume is filled", func() bool { return len(done) > 0 })
	testkit.Must(t, <-done)
}
