package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	shim "github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	routes "github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/loop/looptest"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	mib      = 1 << 20
	password = "secret"
)

// repository serves restic's REST protocol from memory.
type repository struct {
	// downloaded counts the bytes that restic has read from packs.
	downloaded atomic.Int64

	mu    sync.Mutex
	files map[string][]byte // guarded by mu
	// gone selects the requests that are rejected as if the job had ended. It may be nil.
	gone func(*http.Request) bool // guarded by mu
}

func (s *repository) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	name := r.URL.Path
	s.mu.Lock()
	defer s.mu.Unlock()
	content, exists := s.files[name]
	switch {
	case s.gone != nil && s.gone(r):
		w.WriteHeader(http.StatusGone)
	case r.Method == http.MethodPost:
		s.files[name] = body
	case r.Method == http.MethodDelete:
		delete(s.files, name)
	case strings.HasSuffix(name, "/"):
		entries := []map[string]any{}
		for file, content := range s.files {
			if path.Dir(file)+"/" == name {
				entries = append(entries, map[string]any{"name": path.Base(file), "size": len(content)})
			}
		}
		w.Header().Set("Content-Type", "application/vnd.x.restic.rest.v2")
		_ = json.NewEncoder(w).Encode(entries)
	case !exists:
		w.WriteHeader(http.StatusNotFound)
	default:
		answer := httptest.NewRecorder()
		http.ServeContent(answer, r, "", time.Time{}, bytes.NewReader(content))
		if strings.HasPrefix(name, "/data/") {
			s.downloaded.Add(int64(answer.Body.Len()))
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w)
	}
}

func (s *repository) reject(gone func(*http.Request) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = gone
}

// emptyRepository has the files of a new repository. The tests share them, because restic init is slow.
var emptyRepository = sync.OnceValues(func() (map[string][]byte, error) {
	temp, err := os.MkdirTemp("", "restic")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temp)
	s := &repository{files: map[string][]byte{}}
	command := restic.Command{Args: []string{"init"}, Repository: s, Credentials: restic.Credentials{Password: password}}
	_, err = restic.Runner{TempDir: temp}.Run(context.Background(), command)
	return s.files, err
})

// fakePods implements Pods. Its pods have no processes, except for the backup commands that a shim in shimDir runs.
type fakePods struct {
	all      []*corev1.Pod
	shimDir  string
	checkErr error
	pauseErr error
	// atPause is called at the last moment at which the pods can write, and afterPause when they continue. Both may be nil.
	atPause, afterPause func()
	// limits has the limit of each pause so far.
	limits []time.Duration
}

func (p *fakePods) Writers(_, claim string) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(p.all), func(pod *corev1.Pod) bool { return !slices.Contains(podrules.VolumeClaims(pod), claim) })
}

func (p *fakePods) CheckPause(_ context.Context, pods []*corev1.Pod) error {
	if len(pods) == 0 {
		return nil
	}
	return p.checkErr
}

func (p *fakePods) WhilePaused(ctx context.Context, _ []*corev1.Pod, limit time.Duration, f func(context.Context) error) (time.Duration, error) {
	p.limits = append(p.limits, limit)
	if p.pauseErr != nil {
		return 0, p.pauseErr
	}
	if p.atPause != nil {
		p.atPause()
	}
	if p.afterPause != nil {
		defer p.afterPause()
	}
	return time.Millisecond, f(ctx)
}

func (p *fakePods) Container(_ context.Context, _, _, container string) (shim.Container, error) {
	return shim.Open(p.shimDir, nil).Container(container), nil
}

// newPod returns a pod with the container "main". Each claim is behind a volume whose name has the prefix "vol-".
func newPod(name string, annotations map[string]string, claims ...string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: types.UID(name), Annotations: annotations}}
	pod.Spec.Containers = []corev1.Container{{Name: "main"}}
	for _, claim := range claims {
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "vol-" + claim, VolumeSource: source})
	}
	return pod
}

// devices implements the part of transfer.Images that restores use. It has the device of each Block volume.
type devices struct {
	transfer.Images
	paths map[string]string
}

func (d devices) Hold(_ context.Context, name string, _ bool) (string, func() error, error) {
	return d.paths[name], func() error { return nil }, nil
}

func (d devices) borrow(ctx context.Context, name string) (string, context.Context, func() error, error) {
	return d.paths[name], ctx, func() error { return nil }, nil
}

// noTrash is a transfer.Inventory without any trash.
type noTrash struct{}

func (noTrash) Keep(routes.Kind, string) error                              { return nil }
func (noTrash) MakeRoom(context.Context, string, func() bool)               {}
func (noTrash) PutReplaced(context.Context, string, volumedata.Label) error { return nil }
func (noTrash) Bytes(string) int64                                          { return 0 }

// fixture is the node "a" with real transfers and a real restic. Each volume has the name of its claim, and all volumes share
// one repository.
type fixture struct {
	*Service
	t          *testing.T
	pods       *fakePods
	transfers  *transfer.Service
	devices    devices
	repository *repository
	access     volumebackup.Repository
	headroom   atomic.Int64
	// captured reports whether the last job has announced the instant of its backup.
	captured bool
}

// newFixture returns a node whose data directory is dir.
func newFixture(t *testing.T, dir string) *fixture {
	restictest.Require(t)
	files, err := emptyRepository()
	testkit.Must(t, err)
	f := &fixture{t: t, pods: &fakePods{}, devices: devices{paths: map[string]string{}}, repository: &repository{files: maps.Clone(files)}}
	leader := startServer(t, f.repository)
	f.access = volumebackup.Repository{URL: leader.URL, Password: password}
	server := startServer(t, http.HandlerFunc(f.serveAPI))
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	t.Cleanup(api.Close)

	log := slog.New(slog.DiscardHandler)
	headroom := func(int64) int64 { return f.headroom.Load() }
	f.transfers = &transfer.Service{API: api, Node: "a", Dir: filepath.Join(dir, "volumes"), PodsDir: t.TempDir(), Images: f.devices,
		BorrowImage: f.devices.borrow, Inventory: noTrash{}, Headroom: headroom, Log: log}
	f.Service = New(Config{Node: "a", Dir: filepath.Join(dir, "shadows"), Restic: restic.Runner{TempDir: t.TempDir()},
		Servers: leader.Client().Transport, Pods: f.pods, Volumes: f.transfers, HasVolume: func(string) bool { return true },
		Headroom: headroom, Log: log})
	return f
}

func startServer(t *testing.T, handler http.Handler) *httptest.Server {
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// serveAPI claims that every volume exists on this node, and that the node has no pods.
func (f *fixture) serveAPI(w http.ResponseWriter, r *http.Request) {
	resource, name := path.Split(r.URL.Path)
	var answer any
	switch path.Base(resource) {
	case "persistentvolumes":
		pv := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{
			localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a", localvolume.MadeAnnotation: "true"}}}
		pv.Spec.Local = &corev1.LocalVolumeSource{Path: f.path(name)}
		if name == "unused" {
			delete(pv.Annotations, localvolume.MadeAnnotation)
		}
		answer = pv
	case copies.Resource.Resource:
		answer = copies.VolumeCopies{}
	default:
		answer = corev1.PodList{}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// path returns a path below the directory of the local volumes.
func (f *fixture) path(name string) string { return filepath.Join(f.transfers.Dir, name) }

func (f *fixture) write(name string, data []byte) {
	f.t.Helper()
	testkit.Must(f.t, os.MkdirAll(filepath.Dir(f.path(name)), 0o755))
	testkit.Must(f.t, os.WriteFile(f.path(name), data, 0o644))
}

func (f *fixture) wantContent(name string, want []byte) {
	f.t.Helper()
	if got, err := os.ReadFile(f.path(name)); err != nil || !bytes.Equal(got, want) {
		f.t.Errorf("%s has %.20q (%d bytes, error %v), want %.20q (%d bytes)", name, got, len(got), err, want, len(want))
	}
}

func (f *fixture) volume(name string) volumebackup.Volume {
	v := volumebackup.Volume{Name: name, Kind: routes.Directory, Namespace: "shop", Claim: name}
	if f.devices.paths[name] != "" {
		v.Kind = routes.Image
	}
	return v
}

// send runs a job as the leader does.
func (f *fixture) send(ctx context.Context, route string, job any) (volumebackup.Result, *volumebackup.Failure) {
	f.t.Helper()
	body, err := json.Marshal(job)
	testkit.Must(f.t, err)
	answer := httptest.NewRecorder()
	testkit.Must(f.t, f.Serve(answer, httptest.NewRequestWithContext(ctx, http.MethodPost, route, bytes.NewReader(body))))
	f.captured = false
	updates := json.NewDecoder(answer.Body)
	for {
		var update volumebackup.Update
		testkit.Must(f.t, updates.Decode(&update))
		f.captured = f.captured || update.Captured
		if update.Result != nil {
			return *update.Result, nil
		}
		if update.Failure != nil {
			return volumebackup.Result{}, update.Failure
		}
	}
}

func (f *fixture) backupJob(names ...string) volumebackup.BackupJob {
	job := volumebackup.BackupJob{MaxPause: volumebackup.DefaultMaxPause}
	for _, name := range names {
		job.Sources = append(job.Sources, volumebackup.Source{Volume: f.volume(name), Repository: f.access})
	}
	return job
}

func (f *fixture) mustSend(route string, job any) []volumebackup.Saved {
	f.t.Helper()
	result, failure := f.send(f.t.Context(), route, job)
	if failure != nil {
		f.t.Fatal(failure)
	}
	return result.Saved
}

func (f *fixture) mustBackUp(names ...string) []volumebackup.Saved {
	f.t.Helper()
	return f.mustSend(volumebackup.BackupPath, f.backupJob(names...))
}

func (f *fixture) tryBackUp(names ...string) *volumebackup.Failure {
	f.t.Helper()
	_, failure := f.send(f.t.Context(), volumebackup.BackupPath, f.backupJob(names...))
	return failure
}

// restoreJob also creates the directory of a local volume.
func (f *fixture) restoreJob(saved volumebackup.Saved, into string) volumebackup.RestoreJob {
	testkit.Must(f.t, os.MkdirAll(f.path(into), 0o777))
	return volumebackup.RestoreJob{Volume: f.volume(into), Repository: f.access, Snapshot: saved.Snapshot, Bytes: saved.Bytes}
}

func (f *fixture) mustRestore(saved volumebackup.Saved, into string) {
	f.t.Helper()
	f.mustSend(volumebackup.RestorePath, f.restoreJob(saved, into))
}

// readSnapshot returns a file of a snapshot, as stock restic prints it.
func (f *fixture) readSnapshot(saved volumebackup.Saved, name string) string {
	f.t.Helper()
	var out strings.Builder
	_, err := f.runRestic(f.t.Context(), f.access, restic.Command{Args: []string{"dump", "--no-lock", saved.Snapshot, name}, Stdout: &out})
	testkit.Must(f.t, err)
	return out.String()
}

func wantFailure(t *testing.T, failure *volumebackup.Failure, cause volumebackup.Cause, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if failure == nil || failure.Cause != cause || !strings.Contains(failure.Message, part) {
			t.Fatalf("got %#v, want the cause %q and a message with %q", failure, cause, part)
		}
	}
}

func randomBytes(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(rand.Int()), byte(rand.Int()), byte(rand.Int()), byte(rand.Int())}).Read(data)
	return data
}

// newDisk mounts an empty file system, and returns its directory.
func newDisk(t *testing.T, fsType string, size int64) string {
	device := looptest.NewDevice(t, size)
	dir := t.TempDir()
	testkit.Must(t, diskimage.Format(device, fsType))
	testkit.Must(t, unix.Mount(device, dir, fsType, 0, ""))
	t.Cleanup(func() {
		testkit.Await(t, "the file system is free", func() bool { return unix.Unmount(dir, 0) == nil })
	})
	return dir
}
