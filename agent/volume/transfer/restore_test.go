package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

var errBroken = errors.New("the connection broke")

// fakeSnapshot holds one file, or a device's content.
type fakeSnapshot struct {
	text string
	// then is called when the text has been written, and its error is the result. It may be nil.
	then func(ctx context.Context, dir string) error
}

func (s fakeSnapshot) Extract(ctx context.Context, dir string) error {
	dir = filepath.Join(dir, volumebackup.DataName)
	err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "file"), []byte(s.text), 0o600))
	if err != nil || s.then == nil {
		return err
	}
	return s.then(ctx, dir)
}

func (s fakeSnapshot) WriteImage(ctx context.Context, to io.Writer) error {
	if _, err := io.WriteString(to, s.text); err != nil || s.then == nil {
		return err
	}
	return s.then(ctx, "")
}

var brokenSnapshot = fakeSnapshot{"half", func(context.Context, string) error { return errBroken }}

func restoreJob(kind transfer.Kind, snapshot string) volumebackup.RestoreJob {
	return volumebackup.RestoreJob{Volume: volumebackup.Volume{Name: "v", Kind: kind, Namespace: "shop", Claim: "data"}, Snapshot: snapshot}
}

func wantText(t *testing.T, file, want string) {
	t.Helper()
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Fatalf("%s has %q (error %v), want %q", file, got, err, want)
	}
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got %v, want an error with %q", err, part)
	}
}

func (w *world) setIncomplete(value string) {
	pv := w.backup()
	pv.Annotations[transfer.IncompleteAnnotation] = value
	w.restore(pv)
}

func TestARestoreIntoANewClaimCanBeRepeated(t *testing.T) {
	w := newWorld(t)
	file := filepath.Join(w.a.Dir, "v", "file")
	job := restoreJob(transfer.Directory, "1")
	w.setIncomplete("true")
	wantError(t, w.a.Restore(t.Context(), job, fakeSnapshot{text: "backup"}), "already contains other data")
	w.wantHolders("a")

	testkit.Must(t, os.Remove(file))
	wantError(t, w.a.Restore(t.Context(), job, brokenSnapshot), errBroken.Error())
	w.settle(w.a)
	wantText(t, filepath.Join(w.a.restoreDir(dirV), extractedDir, volumebackup.DataName, "file"), "half")
	if exists(file) {
		t.Fatal("the volume has a part of the backup")
	}

	testkit.Must(t, w.a.Restore(t.Context(), job, fakeSnapshot{text: "backup"}))
	w.settle(w.a)
	testkit.Must(t, w.a.Restore(t.Context(), job, brokenSnapshot)) // the leader has missed the result
	wantError(t, w.a.Restore(t.Context(), restoreJob(transfer.Directory, "2"), fakeSnapshot{text: "other"}), "already contains other data")
	wantText(t, file, "backup")

	// Once a pod has written to the volume, a request that comes back neither succeeds nor changes anything.
	w.write()
	wantError(t, w.a.Restore(t.Context(), job, fakeSnapshot{text: "backup"}), "already contains other data")
	w.wantHolders("a")
	w.setIncomplete("")
	w.settle(w.a)
	if exists(w.a.restoreDir(dirV)) {
		t.Error("the state of the restore is still there")
	}
}

func TestARestoreIsRemovedWithItsVolume(t *testing.T) {
	w := newWorld(t)
	testkit.Must(t, os.Remove(filepath.Join(w.a.Dir, "v", "file")))
	job := restoreJob(transfer.Directory, "1")
	// The leader has not marked the volume yet, but the cleanup must leave a running restore alone.
	wantError(t, w.a.Restore(t.Context(), job, fakeSnapshot{"half", func(_ context.Context, dir string) error {
		w.settle(w.a)
		wantText(t, filepath.Join(dir, "file"), "half")
		return errBroken
	}}), errBroken.Error())
	w.restore(nil)
	w.settle(w.a)
	if exists(w.a.restoreDir(dirV)) {
		t.Error("the extracted files are still there")
	}
}

func TestAFailedRestoreInPlaceKeepsTheOldData(t *testing.T) {
	w := newWorld(t)
	w.crowdWithHeadroom(w.a)
	w.emptyTrash()
	testkit.Must(t, os.Mkdir(filepath.Join(w.a.Dir, "v"), 0o777))
	w.write()
	fillDisk := func(dir string) {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, "large"), make([]byte, 30*mib), 0o600))
	}
	w.a.Headroom = func(int64) int64 { return testHeadroom } // unlike that of crowdWithHeadroom, this is safe in any goroutine
	var interrupt context.CancelFunc
	for _, c := range []struct {
		bytes int64
		then  func(ctx context.Context, dir string) error
		want  string
	}{
		{0, brokenSnapshot.then, errBroken.Error()},
		{30 * mib, nil, "needs 30 MiB beside the old data, but node a has room for only 23 MiB"},
		{mib, func(ctx context.Context, dir string) error {
			fillDisk(dir)
			<-ctx.Done()
			return ctx.Err()
		}, "room for only 23 MiB"},
		{mib, func(_ context.Context, dir string) error {
			fillDisk(dir)
			return errBroken
		}, "room for only 23 MiB"},
		{0, func(context.Context, string) error {
			interrupt()
			return nil
		}, context.Canceled.Error()},
	} {
		job := restoreJob(transfer.Directory, "1")
		job.InPlace = true
		job.Bytes = c.bytes
		ctx, cancel := context.WithCancel(t.Context())
		interrupt = cancel
		wantError(t, w.a.Restore(ctx, job, fakeSnapshot{"backup", c.then}), c.want)
		cancel()
		w.wantHolders("a")
		w.wantSettled()
		if used := volume.DiskUsage(t.Context(), w.a.Dir); used > mib {
			t.Errorf("%s: %d bytes are left on the disk", c.want, used)
		}
	}
}

func TestAWaitingPodLearnsThatARestoreHasEnded(t *testing.T) {
	w := newWorld(t)
	restoring := &corev1.PersistentVolumeClaim{}
	restoring.Annotations = volumebackup.Restore{}.Annotations()
	for _, claim := range []*corev1.PersistentVolumeClaim{restoring, {}} {
		release, err := w.a.Hold("v", "a restore")
		testkit.Must(t, err)
		locked, isLocked := errors.AsType[volume.LockedError](w.a.Admit(t.Context(), claim, w.backup()))
		if !isLocked || isClosed(locked.Unlocked) {
			t.Fatalf("got %+v while the volume is held", locked)
		}
		release()
		if !isClosed(locked.Unlocked) {
			t.Errorf("%v: the pod keeps waiting", locked)
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// openImage is an Images whose only volume is always open at a path.
type openImage struct {
	Images
	path string
}

func (i openImage) Hold(context.Context, string, bool) (string, func() error, error) {
	return i.path, func() error { return nil }, nil
}

// serviceWithImage returns a Service whose node has the disk image "v" at a path. fsType is empty for a Block volume.
func serviceWithImage(t *testing.T, fsType, at string) *Service {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = copies.VolumeCopies{Spec: copies.Spec{FSType: fsType, Copies: []copies.Copy{{Node: "a", State: copies.Current}}}}
		if path.Base(r.URL.Path) == "pods" {
			answer = corev1.PodList{}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	borrow := func(ctx context.Context, _ string) (string, context.Context, func() error, error) {
		return at, ctx, func() error { return nil }, nil
	}
	return &Service{API: api, Node: "a", Dir: t.TempDir(), PodsDir: t.TempDir(), Images: openImage{path: at}, BorrowImage: borrow,
		Inventory: &fileTrash{}, Log: slog.New(slog.DiscardHandler)}
}

func TestARestoreLeavesNothingInADiskImage(t *testing.T) {
	mount := t.TempDir()
	dir := filepath.Join(mount, "data")
	testkit.Must(t, os.Mkdir(dir, 0o777))
	s := serviceWithImage(t, "ext4", dir)
	wantOnly := func(text string) {
		t.Helper()
		wantText(t, filepath.Join(dir, "file"), text)
		if entries, err := os.ReadDir(mount); err != nil || len(entries) != 1 || s.Unsettled() {
			t.Fatalf("the image has %v (error %v), and a transfer is unsettled: %t", entries, err, s.Unsettled())
		}
	}
	job := restoreJob(transfer.Image, "1")
	testkit.Must(t, s.Restore(t.Context(), job, fakeSnapshot{text: "first"}))
	testkit.Must(t, s.Restore(t.Context(), job, brokenSnapshot))
	testkit.Must(t, s.Settle(t.Context(), nil, nil))
	wantOnly("first")

	job.InPlace = true
	wantError(t, s.Restore(t.Context(), job, brokenSnapshot), errBroken.Error())
	wantOnly("first")
	testkit.Must(t, s.Restore(t.Context(), job, fakeSnapshot{text: "second"}))
	wantOnly("second")
	job.Bytes = 1 << 60
	wantError(t, s.Restore(t.Context(), job, fakeSnapshot{text: "third"}), "must both fit")
	wantOnly("second")
}

func TestARestoreOverwritesOnlyItsOwnAttemptOnADevice(t *testing.T) {
	device := filepath.Join(t.TempDir(), "device")
	testkit.Must(t, os.WriteFile(device, make([]byte, len("backup")), 0o600))
	s := serviceWithImage(t, "", device)
	job := restoreJob(transfer.Image, "1")
	wantError(t, s.Restore(t.Context(), job, brokenSnapshot), errBroken.Error())
	testkit.Must(t, s.Restore(t.Context(), job, fakeSnapshot{text: "backup"}))
	wantText(t, device, "backup")

	pv := &corev1.PersistentVolume{}
	pv.Name = "v"
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: copies.Driver}
	testkit.Must(t, s.Admit(t.Context(), &corev1.PersistentVolumeClaim{}, pv))
	testkit.Must(t, os.WriteFile(device, []byte("by pod"), 0o600))
	wantError(t, s.Restore(t.Context(), job, fakeSnapshot{text: "backup"}), "already contains data")
	job.InPlace = true
	wantError(t, s.Restore(t.Context(), job, fakeSnapshot{text: "backup"}), "cannot be restored in place")
	wantText(t, device, "by pod")
}
