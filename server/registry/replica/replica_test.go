package replica_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

const blobSize = 1 << 20

// lone is a single server with room for two blobs. Each blob repeats one letter.
type lone struct {
	*replica.Replica
	t        *testing.T
	cluster  *ct.Cluster
	files    blobs.Config
	free     atomic.Uint64
	noQuorum atomic.Bool
}

func withServer(t *testing.T, test func(*testing.T, *lone)) {
	synctest.Test(t, func(t *testing.T) {
		s := &lone{t: t, cluster: ct.New(t)}
		s.free.Store(1 << 40)
		s.cluster.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", UID: "uid"}})
		s.files = blobs.Config{Dir: t.TempDir(), Quota: 3 * blobSize, Reserve: 1 << 30,
			Space: func(string) (uint64, uint64, error) { return s.free.Load(), 0, nil }}
		files, err := blobs.Open(s.files)
		if err != nil {
			t.Fatal(err)
		}
		s.Replica = replica.New(replica.Config{Blobs: files, Store: s.cluster.Store, Log: slog.New(slog.DiscardHandler),
			Servers: func() []replica.Server { return nil },
			Linearize: func(context.Context) error {
				if s.noQuorum.Load() {
					return errors.New("no quorum")
				}
				return nil
			}})
		go s.Run(t.Context())
		test(t, s)
	})
}

func key(letter string) blobs.Key {
	return blobs.Key{Space: "uid", Digest: digest.FromString(strings.Repeat(letter, blobSize)).String()}
}

func manifest(letter string) *images.Manifest {
	return &images.Manifest{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: letter},
		Spec: images.ManifestSpec{Blobs: []images.Blob{{Digest: key(letter).Digest, Size: blobSize}}}}
}

func (s *lone) upload(letter string, want error, more ...io.Reader) {
	s.t.Helper()
	w, err := s.Create(blobs.Owner{Space: "uid"})
	if err == nil {
		defer w.Close()
		err = w.Append(io.MultiReader(strings.NewReader(strings.Repeat(letter, blobSize)), io.MultiReader(more...)), -1)
		if err == nil {
			err = w.Commit(key(letter))
		}
	}
	if !errors.Is(err, want) {
		s.t.Fatalf("upload of %s: got %v, want %v", letter, err, want)
	}
}

// after waits, and checks that the disk has exactly these blobs.
func (s *lone) after(wait time.Duration, letters ...string) {
	s.t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	files, err := filepath.Glob(s.files.Dir + "/*/*")
	for _, letter := range letters {
		_, missing := os.Stat(filepath.Join(s.files.Dir, "uid", images.FileName(key(letter).Digest)))
		err = errors.Join(err, missing)
	}
	if err != nil || len(files) != len(letters) || s.Blobs.Used()/blobSize != int64(len(letters)) {
		s.t.Fatalf("want %v, but %d bytes are counted for %v: %v", letters, s.Blobs.Used(), files, err)
	}
}

func TestUnusedBlobsStayForTwoDays(t *testing.T) {
	withServer(t, func(_ *testing.T, s *lone) {
		s.upload("a", nil)
		s.upload("b", nil)
		s.cluster.Put(manifest("a"))
		s.after(47*time.Hour, "a", "b")
		s.after(2*time.Hour, "a")
		s.cluster.Remove(manifest("a"))
		s.after(47*time.Hour, "a")
		s.noQuorum.Store(true)
		s.after(2*time.Hour, "a")
		s.noQuorum.Store(false)
		s.after(2 * time.Minute)
	})
}

func TestUnusedBlobsMakeRoomAfterTheirLease(t *testing.T) {
	withServer(t, func(_ *testing.T, s *lone) {
		s.upload("a", nil)
		s.cluster.Put(manifest("a"))
		s.upload("b", nil)
		s.upload("c", blobs.ErrNoRoom)
		s.after(time.Hour, "a", "b")
		s.Blobs.Hold(key("b"))
		s.upload("c", blobs.ErrNoRoom)
		s.after(blobs.Lease, "a", "b")
		s.upload("c", nil)
		s.after(time.Hour, "a", "c")
		s.free.Store(1 << 29)
		s.after(2*time.Minute, "a")
		s.upload("b", blobs.ErrNoRoom)
	})
}

func TestFailedUploadsLeaveNothing(t *testing.T) {
	withServer(t, func(t *testing.T, s *lone) {
		s.upload("a", nil)
		s.upload("a", nil)
		s.upload("a", blobs.ErrDigest, strings.NewReader("more"))
		s.upload("b", io.ErrUnexpectedEOF, iotest.ErrReader(io.ErrUnexpectedEOF))
		s.after(0, "a")
		used := s.Blobs.Used()
		crashed, err := s.Create(blobs.Owner{Space: "uid"})
		if err != nil {
			t.Fatal(err)
		}
		defer crashed.Close()
		if restarted, err := blobs.Open(s.files); err != nil || restarted.Used() != used {
			t.Errorf("a restart does not count %d bytes: %v", used, err)
		}
		s.after(0, "a")
	})
}

func TestOnlyTheNeededRoomIsMade(t *testing.T) {
	withServer(t, func(t *testing.T, s *lone) {
		s.upload("a", nil)
		s.after(time.Hour, "a")
		s.upload("b", nil)
		s.after(time.Hour, "a", "b")
		w, err := s.Create(blobs.Owner{Space: "uid"})
		if err == nil {
			err = w.Append(nil, s.files.Quota)
			w.Close()
		}
		if !errors.Is(err, blobs.ErrNoRoom) {
			t.Fatalf("a blob beyond the quota gets %v", err)
		}
		s.after(0, "a", "b")
		s.upload("c", nil)
		s.after(0, "b", "c")
	})
}

func TestAnAbortedReadFindsDamage(t *testing.T) {
	withServer(t, func(t *testing.T, s *lone) {
		s.upload("a", nil)
		s.after(time.Hour, "a")
		damaged := os.WriteFile(filepath.Join(s.files.Dir, "uid", images.FileName(key("a").Digest)), make([]byte, blobSize), 0o600)
		r, err := s.Blobs.Read(key("a"))
		if err != nil || damaged != nil {
			t.Fatal(err, damaged)
		}
		if _, err := r.Read(make([]byte, 10)); err != nil || !errors.Is(r.Close(), blobs.ErrDigest) {
			t.Errorf("Close has not found the damage; Read: %v", err)
		}
		s.after(0)
	})
}
