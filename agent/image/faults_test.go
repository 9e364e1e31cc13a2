package image_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/testkit"
)

// noise is content that does not compress, the same for the same seed.
func noise(seed uint64, size int) string {
	data := make([]byte, size)
	random := rand.NewChaCha8([32]byte{byte(seed)})
	_, _ = random.Read(data)
	return string(data)
}

// cutting closes each connection for a blob after so many bytes, and counts what was sent.
type cutting struct {
	http.ResponseWriter
	left int
	sent *atomic.Int64
}

func (c *cutting) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p[:min(len(p), c.left)])
	c.left -= n
	c.sent.Add(int64(n))
	if c.left == 0 {
		panic(http.ErrAbortHandler) // net/http's way to close a connection
	}
	return n, err
}

func TestABrokenDownloadGoesOn(t *testing.T) {
	const size = 5 << 20
	for name, ranges := range map[string]bool{"with ranges": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			r := startRegistry(t)
			r.pushed(t, "x:1", tarOf(t, file("a", noise(1, size))))
			var sent atomic.Int64
			left := 2 << 20
			r.setHook(func(w http.ResponseWriter, req *http.Request) bool {
				if !strings.Contains(req.URL.Path, "/blobs/") {
					return false
				}
				if !ranges {
					req.Header.Del("Range")
					left += 2 << 20 // it has to send all again
				}
				r.inner.ServeHTTP(&cutting{w, left, &sent}, req)
				return true
			})
			s := openStore(t, t.TempDir(), quick)
			img, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{})
			if err != nil {
				t.Fatal(err)
			}
			if mustRead(t, filepath.Join(mount(t, s, img), "a")) != noise(1, size) {
				t.Error("the file is another one")
			}
			if got := sent.Load(); ranges && got > size+64<<10 {
				t.Errorf("%d bytes were sent for %d", got, size)
			}
		})
	}
}

func TestADownloadThatMakesNoHeadwayIsGivenUp(t *testing.T) {
	r := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, file("a", noise(1, 100_000))))
	var sent atomic.Int64
	root := t.TempDir()
	s := openStore(t, root, quick)
	for name, answer := range map[string]func(http.ResponseWriter, *http.Request){
		"closes early": func(w http.ResponseWriter, req *http.Request) { r.inner.ServeHTTP(&cutting{w, 10_000, &sent}, req) },
		"ends early":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) },
		"garbage":      func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, noise(2, 200_000)) },
		"a page":       func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>log in</html>") },
		"another range": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Range", "bytes 5-9/10")
			w.WriteHeader(http.StatusPartialContent)
			_, _ = io.WriteString(w, "12345")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r.setHook(func(w http.ResponseWriter, req *http.Request) bool {
				if strings.Contains(req.URL.Path, "/blobs/") {
					answer(w, req)
					return true
				}
				return false
			})
			if _, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{}); err == nil {
				t.Error("no error")
			}
			onlyWhole(t, root, s)
		})
	}
	r.setHook(nil)
	if _, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{}); err != nil {
		t.Errorf("once the registry is well: %v", err)
	}
}

func resize(t *testing.T, disk string, bytes int64) {
	t.Helper()
	if err := unix.Mount("tmpfs", disk, "tmpfs", unix.MS_REMOUNT, fmt.Sprintf("size=%d", bytes)); err != nil {
		t.Fatal(err)
	}
}

func TestAFullDiskLosesNothing(t *testing.T) {
	r := startRegistry(t)
	layers := [][]byte{tarOf(t, file("a", noise(1, 3<<20))), tarOf(t, file("b", noise(2, 3<<20))), tarOf(t, file("c", noise(3, 3<<20)))}
	r.pushed(t, "x:1", layers...)
	archive := writeFile(t, filepath.Join(t.TempDir(), "x.tar.gz"), gzipped(t, fixture{name: "holt.local/x:1", layers: layers}.oci(t)))
	for name, work := range map[string]func(*image.Store) error{
		"pull": func(s *image.Store) error {
			_, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{})
			return err
		},
		"import": func(s *image.Store) error {
			_, err := s.ImportFile(t.Context(), archive)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := smallDisk(t, 7<<20)
			s := openStore(t, disk, quick)
			mustImport(t, s, small(t, "holt.local/before:1", "one").oci(t))
			if err := work(s); !errors.Is(err, unix.ENOSPC) {
				t.Errorf("error %v", err)
			}
			onlyWhole(t, disk, s)
			resize(t, disk, 64<<20)
			if err := work(s); err != nil {
				t.Errorf("with room again: %v", err)
			}
			onlyWhole(t, disk, s)
			if len(s.List()) != 2 {
				t.Errorf("images %v", names(s))
			}
		})
	}
}

func TestWhatNeverReachedTheDiskIsFetchedAgain(t *testing.T) {
	r := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, file("a", "a")))
	root := t.TempDir()
	s := openStore(t, root, quick)
	if _, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	pretendToReboot(t, root)
	writeFile(t, filepath.Join(root, "images", strings.Repeat("0", 64)+".json"), nil) // a record without its content
	s = openStore(t, root, quick)
	if len(s.List()) != 0 {
		t.Errorf("images that a power cut may have spoilt: %v", names(s))
	}
	onlyWhole(t, root, s)
	img, err := s.Pull(t.Context(), r.host+"/x:1", image.Auth{})
	if err != nil {
		t.Fatal(err)
	}
	if got := mustRead(t, filepath.Join(mount(t, s, img), "a")); got != "a" {
		t.Errorf("the file holds %q", got)
	}
}

// What a layer says of its folders besides their names and times must not stay in memory until its end: it can be a megabyte
// for each, and next to nothing once compressed.
func TestTheHeadersOfALayerAreNotKept(t *testing.T) {
	testkit.WithoutRace(t)
	const (
		folders = 100
		comment = 900 << 10
	)
	var entries []entry
	for i := range folders {
		e := folder(fmt.Sprintf("%0200d", i)) // so long that the name is in the same record
		e.PAXRecords = map[string]string{"comment": strings.Repeat("x", comment)}
		entries = append(entries, e)
	}
	r := startRegistry(t)
	r.pushed(t, "x:1", tarOf(t, append(entries, file("after", strings.Repeat("x", 4<<20)), file("last", noise(1, 1<<20)))...))
	dir := t.TempDir()
	live := uint64(0)
	sent := atomic.Int64{}
	r.setHook(func(w http.ResponseWriter, req *http.Request) bool {
		switch {
		case !strings.Contains(req.URL.Path, "/blobs/"):
			return false
		case req.Header.Get("Range") == "":
			r.inner.ServeHTTP(&cutting{w, 512 << 10, &sent}, req) // in the middle of the last file
			return true
		}
		for tick := time.NewTicker(time.Millisecond); ; <-tick.C {
			if found, _ := filepath.Glob(filepath.Join(dir, "tmp/layer-*/fs/after")); len(found) > 0 {
				break
			}
		}
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		live = m.HeapAlloc
		return false
	})
	if _, err := openStore(t, dir, quick).Pull(t.Context(), r.host+"/x:1", image.Auth{}); err != nil {
		t.Fatal(err)
	}
	if live == 0 || live > folders*comment/2 {
		t.Errorf("%d bytes are in use in the middle of the layer", live)
	}
}
