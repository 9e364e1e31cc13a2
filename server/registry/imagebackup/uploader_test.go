package imagebackup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/s3/s3test"
	"github.com/holt-project/holt/server/cluster/keyring"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/imagebackup"
	"github.com/holt-project/holt/server/registry/replica"
)

const (
	interval = time.Hour
	quota    = 8 << 20
)

// leader is a cluster of one server. Each of its images has one blob.
type leader struct {
	*imagebackup.Uploader
	t       *testing.T
	cluster *ct.Cluster
	keys    *encryption.Holder
	free    atomic.Uint64
}

func newRing(t *testing.T) encryption.Ring {
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	return ring
}

func newDirectory(t *testing.T) location.Location {
	dir, err := location.Open(s3.Config{}, t.TempDir())
	testkit.Must(t, err)
	return dir
}

func newLeader(t *testing.T, dir location.Location, ring encryption.Ring) *leader {
	l := &leader{t: t, cluster: ct.New(t), keys: encryption.NewHolder(ring)}
	l.free.Store(1 << 40)
	l.cluster.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", UID: "uid"}})
	l.useKeys(ring)
	files, err := blobs.Open(blobs.Config{Dir: t.TempDir(), Quota: quota, Reserve: 1 << 30,
		Space: func(string) (uint64, uint64, error) { return l.free.Load(), 0, nil }})
	testkit.Must(t, err)
	r := replica.New(replica.Config{Blobs: files, Store: l.cluster.Store, Log: slog.New(slog.DiscardHandler),
		Servers: func() []replica.Server { return nil }, Linearize: func(context.Context) error { return nil }})
	l.Uploader = imagebackup.NewUploader(imagebackup.Config{Replica: r, Dir: dir, Ring: l.keys.Ring, Interval: interval, Keep: 2, VerifyInterval: 7 * interval})
	return l
}

func (l *leader) useKeys(ring encryption.Ring) {
	var listing holtapi.KeyListing
	for _, id := range ring.IDs() {
		listing = append(listing, holtapi.KeyEntry{ID: id})
	}
	secret, err := keyring.Secret(listing)
	testkit.Must(l.t, err)
	l.cluster.Put(secret)
	l.keys.Swap(ring)
}

// lead runs the uploader until stop is called or the test ends.
func (l *leader) lead() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	go l.Run(ctx)
	synctest.Wait()
	return func() {
		cancel()
		synctest.Wait()
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func blobOf(content string) images.Blob {
	return images.Blob{Digest: digest.FromString(content).String(), Size: int64(len(content))}
}

func keyOf(content string) blobs.Key { return blobs.Key{Space: "uid", Digest: blobOf(content).Digest} }

func manifestOf(content string) *images.Manifest {
	b := blobOf(content)
	return &images.Manifest{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: b.Digest[7:20]}, Spec: images.ManifestSpec{Blobs: []images.Blob{b}}}
}

func (l *leader) push(contents ...string) {
	for _, content := range contents {
		w, err := l.Replica.Create(blobs.Owner{Space: "uid"})
		testkit.Must(l.t, err)
		testkit.Must(l.t, w.Append(strings.NewReader(content), -1))
		testkit.Must(l.t, w.Commit(keyOf(content)))
		w.Close()
		l.cluster.Put(manifestOf(content))
	}
}

func (l *leader) has(content string) bool {
	_, ok := l.Replica.Blobs.Stat(keyOf(content))
	return ok
}

// filesOf returns the paths of a blob's copies and markers.
func filesOf(dir location.Location, content string) []string {
	paths, _ := filepath.Glob(dir.Address(images.FileName(blobOf(content).Digest)) + "*") // the pattern is valid
	return paths
}

func damage(t *testing.T, path string) {
	data, err := os.ReadFile(path)
	testkit.Must(t, err)
	data[len(data)-1] ^= 1
	testkit.Must(t, os.WriteFile(path, data, 0o600))
}

func verify(t *testing.T, dir location.Location, ring encryption.Ring, contents ...string) error {
	var list []images.Blob
	for _, content := range contents {
		list = append(list, blobOf(content))
	}
	_, _, err := imagebackup.Verify(t.Context(), dir, ring, list, nil)
	return err
}

func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestTheImagesFollowTheKeyRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		first := newRing(t)
		l := newLeader(t, dir, first)
		l.push("secret code")
		testkit.Must(t, l.SyncNow(t.Context()))
		stored, err := os.ReadFile(filesOf(dir, "secret code")[0])
		if err != nil || bytes.Contains(stored, []byte("secret")) {
			t.Fatalf("the file is %q: %v", stored, err)
		}
		expectError(t, verify(t, dir, newRing(t)), first.Primary())
		expectError(t, l.ReleaseKey(t.Context(), first.Primary()), "no other key")

		both, err := first.Add(time.Now())
		testkit.Must(t, err)
		second := both.Only(both.Primary())
		l.useKeys(both)
		testkit.Must(t, l.ReleaseKey(t.Context(), first.Primary()))
		testkit.Must(t, verify(t, dir, second, "secret code"))
		l.push("later code")
		l.keys.Swap(first) // like a new leader that has not fetched the new key yet
		l.lead()
		testkit.Must(t, verify(t, dir, first, "secret code", "later code"))
		testkit.Must(t, verify(t, dir, second, "secret code", "later code"))

		l.useKeys(second)
		pass(3 * time.Second)
		testkit.Must(t, verify(t, dir, second, "secret code", "later code"))
		expectError(t, verify(t, dir, first), "2 of 2 image files")
	})
}

func TestAnotherRingReplacesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		rings := []encryption.Ring{newRing(t), newRing(t)}
		for _, ring := range rings {
			l := newLeader(t, dir, ring)
			l.push("code")
			l.lead()()
		}
		for _, ring := range rings {
			testkit.Must(t, verify(t, dir, ring, "code"))
		}
	})
}

func TestAFileIsBoundToItsBlob(t *testing.T) {
	dir := newDirectory(t)
	l := newLeader(t, dir, newRing(t))
	l.push("one", "two", "")
	testkit.Must(t, l.SyncNow(t.Context()))
	testkit.Must(t, os.Rename(filesOf(dir, "one")[0], filesOf(dir, "two")[0]))
	expectError(t, verify(t, dir, l.Ring(), "one"), "has no file")
	expectError(t, verify(t, dir, l.Ring(), "two"), encryption.ErrTampered.Error())
	testkit.Must(t, verify(t, dir, l.Ring(), ""))
}

func TestUnencryptedFilesAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		var list string
		for _, content := range []string{"in use", "retained", "damaged"} {
			testkit.Must(t, dir.Write(t.Context(), images.FileName(blobOf(content).Digest), []byte(content)))
			list += blobOf(content).Digest + "\n"
		}
		testkit.Must(t, dir.Write(t.Context(), "used-19991231T230000Z", []byte(list)))
		damage(t, filesOf(dir, "damaged")[0])
		testkit.Must(t, verify(t, dir, encryption.Ring{}, "in use", "retained"))

		var full atomic.Bool
		full.Store(true)
		l := newLeader(t, dir.Guarded(func(context.Context) error {
			wrappings, _ := filepath.Glob(dir.Address("key-*")) // the pattern is valid
			if full.Load() && len(wrappings) > 0 {
				return errors.New("the disk is full")
			}
			return nil
		}), newRing(t))
		l.push("in use")
		l.lead()
		testkit.Must(t, verify(t, dir, encryption.Ring{}, "in use", "retained"))
		full.Store(false)
		pass(5 * time.Minute)
		expectError(t, verify(t, dir, encryption.Ring{}, "in use", "retained"), "2 of 2 image files")
		testkit.Must(t, verify(t, dir, l.Ring(), "in use", "retained"))
		if status := l.Status(); status.Damaged != 1 || status.Failure != "" {
			t.Errorf("the status is %+v", status)
		}
		pass(4 * interval)
		if left := append(filesOf(dir, "retained"), filesOf(dir, "damaged")...); len(left) > 0 || l.Status().Damaged > 0 {
			t.Errorf("%v are left after their retention", left)
		}
	})
}

func TestVerificationSurvivesRestartsAndRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		l := newLeader(t, dir, newRing(t))
		l.push("code")
		stop := l.lead()
		damage(t, filesOf(dir, "code")[0])
		pass(4 * interval)
		stop()
		l.lead()
		pass(3*interval - time.Minute)
		expectError(t, verify(t, dir, l.Ring()), "does not match its digest")
		pass(2 * time.Minute)
		testkit.Must(t, verify(t, dir, l.Ring(), "code"))
		if files := filesOf(dir, "code"); len(files) != 1 {
			t.Errorf("the directory has %v", files)
		}
	})
}

func TestImagesComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		old := newLeader(t, dir, newRing(t))
		old.push("code", "damaged", "of an old backup")
		testkit.Must(t, old.SyncNow(t.Context()))
		damage(t, filesOf(dir, "damaged")[0])
		l := newLeader(t, dir, old.Ring())
		for _, content := range []string{"code", "damaged", "never stored"} {
			l.cluster.Put(manifestOf(content))
		}
		whyLost := func(content string) error { return l.WhyLost(replica.Missing{Blobs: []blobs.Key{keyOf(content)}}) }
		go l.Replica.Run(t.Context())

		testkit.Must(t, os.Rename(dir.String(), dir.String()+".unmounted"))
		l.lead()
		if err := l.Replica.AwaitRestore(t.Context(), keyOf("code")); !errors.Is(err, replica.ErrRestoring) || l.Status().RestoreFailure == "" {
			t.Errorf("without the directory, a pull gets %v, and the status is %+v", err, l.Status())
		}
		l.free.Store(1 << 20)
		testkit.Must(t, os.Rename(dir.String()+".unmounted", dir.String()))
		pass(10 * time.Second)
		expectError(t, whyLost("code"), "--image-reserve")
		l.free.Store(1 << 40)
		pass(time.Minute)
		if status := l.Status(); !l.has("code") || l.has("damaged") || status.RestoredBytes != 4 || status.TotalBytes != 23 {
			t.Errorf("the status is %+v", status)
		}
		testkit.Must(t, whyLost("code"))
		expectError(t, whyLost("damaged"), "does not match its digest")
		expectError(t, whyLost("never stored"), "has no file")
		testkit.Must(t, l.Replica.AwaitRestore(t.Context(), keyOf("never stored")))

		l.cluster.Put(manifestOf("of an old backup"))
		began := time.Now()
		testkit.Must(t, l.Replica.AwaitRestore(t.Context(), keyOf("of an old backup")))
		if !l.has("of an old backup") || time.Since(began) > 2*time.Second {
			t.Errorf("the pull has waited for %s", time.Since(began))
		}
	})
}

func TestPruningSparesWhatARestoreHasJustBroughtBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newDirectory(t)
		old := newLeader(t, dir, newRing(t))
		old.push("restored", "unused")
		testkit.Must(t, old.SyncNow(t.Context()))
		testkit.Must(t, dir.Delete(t.Context(), "used-20000101T000000Z"))
		var l *leader
		l = newLeader(t, dir.Guarded(func(context.Context) error {
			l.cluster.Put(manifestOf("restored")) // the round has taken its view by now
			return nil
		}), old.Ring())
		l.VerifyInterval = 0
		l.lead()
		testkit.Must(t, verify(t, dir, l.Ring(), "restored"))
		expectError(t, verify(t, dir, l.Ring(), "unused"), "has no file")
	})
}

func TestALargeBlobReachesABucketFromAFullStore(t *testing.T) {
	dir, err := location.Open(s3test.New(t).Config, "s3://bucket/images")
	testkit.Must(t, err)
	l := newLeader(t, dir, newRing(t))
	large := strings.Repeat("x", quota*3/4)
	l.push(large, "small")
	used := l.Replica.Blobs.Used()
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	l.free.Store(1<<30 + 1<<20)
	if err := l.SyncNow(t.Context()); !errors.Is(err, blobs.ErrNoRoom) {
		t.Errorf("with a full disk: %v", err)
	}
	testkit.Must(t, verify(t, dir, l.Ring(), "small"))
	l.free.Store(1 << 40)
	testkit.Must(t, l.SyncNow(t.Context()))
	intact, size, err := imagebackup.Verify(t.Context(), dir, l.Ring(), nil, nil)
	if err != nil || intact != 2 || size != int64(len(large+"small")) || l.Replica.Blobs.Used() != used {
		t.Errorf("verified %d blobs of %d bytes: %v; the store uses %d bytes instead of %d", intact, size, err, l.Replica.Blobs.Used(), used)
	}
}
