package bundled

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/klauspost/compress/zstd"
)

func unpack(files fs.FS, cache string) (string, error) {
	return Program{Name: "kubectl", Files: files}.Unpack(cache)
}

func TestUnpackLeavesAWholeProgramOrNothing(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	cache := t.TempDir()
	program := strings.Repeat("program", 100_000)
	packed := encoder.EncodeAll([]byte(program), nil)
	torn := &fstest.MapFile{Data: packed[:len(packed)-5]}

	_, err = unpack(fstest.MapFS{"kubectl.1.zst": torn}, cache)
	if left, _ := filepath.Glob(cache + "/*/*"); err == nil || len(left) > 0 {
		t.Fatalf("a torn program: error %v, files %v", err, left)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			path, err := unpack(fstest.MapFS{"kubectl.1.zst": {Data: packed}}, cache)
			if got, _ := os.ReadFile(path); err != nil || string(got) != program {
				t.Errorf("got %d of %d bytes: %v", len(got), len(program), err)
			}
		})
	}
	wg.Wait()
	if _, err := unpack(fstest.MapFS{"kubectl.1.zst": torn}, cache); err != nil {
		t.Errorf("the program was unpacked again: %v", err)
	}
	if _, err := unpack(fstest.MapFS{"kubectl.2.zst": torn}, cache); err == nil {
		t.Error("the cache stood in for another version")
	}
}

func TestUnpackRemovesOldVersions(t *testing.T) {
	cache := t.TempDir()
	long := time.Now().Add(-48 * time.Hour)
	for name, made := range map[string]time.Time{"kubectl.old": long, "discovery": long, "restic.old": long, "kubectl.recent": time.Now()} {
		if dir := filepath.Join(cache, name); errors.Join(os.Mkdir(dir, 0o700), os.Chtimes(dir, made, made)) != nil {
			t.Fatal("cannot make", dir)
		}
	}
	_, err := unpack(fstest.MapFS{"kubectl.new.zst": {}}, cache)
	if left, _ := fs.Glob(os.DirFS(cache), "*"); err != nil || strings.Join(left, " ") != "discovery kubectl.new kubectl.recent restic.old" {
		t.Errorf("left are %v: %v", left, err)
	}
}
