package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/volumearchive"
)

var dirV = subject{transfer.Directory, "v"}

// world is a server with the local volume v, and the agents a and b. The volume begins on a.
type world struct {
	*testing.T
	a, b    *Service
	trash   *fileTrash
	removed string // a node that has left the cluster
	archive bytes.Buffer
	// latest is the text that was written last.
	latest string
	moves  int

	mu sync.Mutex
	pv *corev1.PersistentVolume // nil if it does not exist; guarded by mu
}

// fileTrash is an Inventory whose trash is a list of files.
type fileTrash struct {
	files []string // oldest first
	kept  []string

	// dir has the replaced directories, and label is that of the last one.
	dir      string
	replaced []string
	label    volumedata.Label
	isOff    bool
	err      error
}

func (f *fileTrash) PutReplaced(_ context.Context, dir string, label volumedata.Label) error {
	if f.isOff || f.err != nil {
		return f.err
	}
	to := filepath.Join(f.dir, fmt.Sprint(len(f.replaced)))
	f.replaced = append(f.replaced, to)
	f.label = label
	return os.Rename(dir, to)
}

func (f *fileTrash) Keep(_ transfer.Kind, name string) error {
	f.kept = append(f.kept, name)
	return nil
}

func (f *fileTrash) MakeRoom(_ context.Context, _ string, enough func() bool) {
	for !enough() && len(f.files) > 0 && os.Remove(f.files[0]) == nil {
		f.files = f.files[1:]
	}
}

func (f *fileTrash) Bytes(string) int64 { return int64(len(f.files)) * trashFileSize }

const (
	mib           = 1 << 20
	trashFileSize = 20 * mib
)

func newWorld(t *testing.T) *world {
	w := &world{T: t, trash: &fileTrash{dir: t.TempDir()}}
	server := httptest.NewUnstartedServer(http.HandlerFunc(w.serve))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	agent := func(node string) *Service {
		return &Service{API: api, Node: node, Dir: t.TempDir(), PodsDir: t.TempDir(), Inventory: w.trash, Log: slog.New(slog.DiscardHandler),
			Headroom: func(int64) int64 { return 0 },
			HasNode:  func(_ context.Context, name string) (bool, error) { return name != w.removed, nil }}
	}
	w.a = agent("a")
	w.b = agent("b")
	w.pv = &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v", Annotations: map[string]string{
		localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: "a", localvolume.MadeAnnotation: "true"}}}
	w.pv.Spec.Local = &corev1.LocalVolumeSource{Path: filepath.Join(w.a.Dir, "v")}
	testkit.Must(t, os.Mkdir(w.pv.Spec.Local.Path, 0o777))
	w.write()
	return w
}

func (w *world) serve(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var answer any = w.pv
	switch {
	case path.Base(r.URL.Path) == "pods":
		answer = corev1.PodList{}
	case w.pv == nil:
		out.WriteHeader(http.StatusNotFound)
		answer = apierrors.NewNotFound(volumes.GroupResource(), "v").ErrStatus
	case r.Method == http.MethodPut:
		w.pv = &corev1.PersistentVolume{}
		if err := json.NewDecoder(r.Body).Decode(w.pv); err != nil {
			w.Error(err)
		}
		answer = w.pv
	}
	_ = json.NewEncoder(out).Encode(answer)
}

func (w *world) backup() *corev1.PersistentVolume {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pv.DeepCopy()
}

func (w *world) restore(pv *corev1.PersistentVolume) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pv = pv.DeepCopy()
}

// write changes the data as a pod does, if a pod can start. It reports whether it did.
func (w *world) write() bool {
	pv := w.backup()
	if pv == nil {
		return false
	}
	owner := w.a
	if localvolume.NodeOf(pv) == "b" {
		owner = w.b
	}
	if owner.Admit(w.Context(), &corev1.PersistentVolumeClaim{}, pv) != nil || !exists(pv.Spec.Local.Path) {
		return false
	}
	w.latest += "x"
	testkit.Must(w.T, os.WriteFile(filepath.Join(pv.Spec.Local.Path, "file"), []byte(w.latest), 0o600))
	return true
}

// holders returns the nodes that have the latest write.
func (w *world) holders() (nodes []string) {
	for _, s := range []*Service{w.a, w.b} {
		text, err := os.ReadFile(filepath.Join(s.Dir, "v", "file"))
		if err == nil && string(text) == w.latest {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

func (w *world) wantHolders(want ...string) {
	w.Helper()
	if got := w.holders(); !slices.Equal(got, want) {
		w.Fatalf("the data is on %q, want %q", got, want)
	}
}

// announce is the first step of a move from a to b.
func (w *world) announce() {
	w.moves++
	move := localvolume.Move{ID: fmt.Sprint(w.moves), From: "a", To: "b", Active: true}
	testkit.Must(w.T, w.a.announce(w.Context(), dirV, move))
	w.archive.Reset()
	testkit.Must(w.T, volumearchive.WriteDir(&w.archive, filepath.Join(w.a.Dir, "v")))
}

func (w *world) put(s *Service, operation, query string, body io.Reader) error {
	r := httptest.NewRequest(http.MethodPut, "/?"+query, body)
	r.SetPathValue("kind", string(transfer.Directory))
	r.SetPathValue("name", "v")
	r.SetPathValue("operation", operation)
	return s.Serve(httptest.NewRecorder(), r)
}

func (w *world) tryReceive() error {
	return w.put(w.b, "receive", fmt.Sprintf("move=%d&bytes=%d", w.moves, w.archive.Len()), &w.archive)
}

func (w *world) receive() { testkit.Must(w.T, w.tryReceive()) }

func (w *world) finish() { w.restore(localvolume.Moved(w.backup(), w.b.Dir)) }

// settle lets agents clean up, as they do after each change and at their start.
func (w *world) settle(agents ...*Service) {
	for _, s := range agents {
		var own []*corev1.PersistentVolume
		if pv := w.backup(); pv != nil && localvolume.NodeOf(pv) == s.Node {
			own = append(own, pv)
		}
		testkit.Must(w.T, s.Settle(w.Context(), own, nil))
	}
}

func (w *world) wantSettled() {
	w.Helper()
	pv := w.backup()
	if exists(w.a.workDir(dirV)) || exists(w.b.workDir(dirV)) || pv != nil && localvolume.MoveOf(pv).Active {
		w.Fatal("the move is not settled")
	}
}

// steps are the steps of a move. After the last one, a pod has written to the target.
func (w *world) steps() []func() {
	return []func(){w.announce, w.receive, w.finish, func() { w.settle(w.a) }, func() { w.write() }}
}

func TestAnInterruptedMoveLeavesOneCopy(t *testing.T) {
	for done, want := range []string{"a", "a", "a", "b", "b", "b"} {
		w := newWorld(t)
		for _, step := range w.steps()[:done] {
			step()
		}
		w.settle(w.b, w.a, w.b)
		w.wantHolders(want)
		w.wantSettled()
		if !w.write() {
			t.Errorf("after %d steps, no pod can start", done)
		}
	}
}

func TestARepeatedMoveReplacesTheCopyOfACanceledOne(t *testing.T) {
	for _, targetSettles := range []bool{false, true} {
		w := newWorld(t)
		w.announce()
		w.receive()
		w.settle(w.a)
		w.write()
		w.announce()
		if targetSettles {
			w.settle(w.b)
		}
		w.receive()
		w.finish()
		w.settle(w.a, w.b)
		w.wantHolders("b")
		w.wantSettled()
	}
}

// A move stops after any step. Then any two of its backups are restored, and after each, one agent runs while the other is off.
func TestNoRestoreDuringAMoveErasesTheLatestWrite(t *testing.T) {
	t.Setenv("GOTMPDIR", "/dev/shm") // on a disk, the syncs of all these moves take a minute
	for done := 1; done <= 5; done++ {
		backupCount := 3 + min(done/3, 1)
		for history := range backupCount * backupCount * 4 {
			w := newWorld(t)
			backups := []*corev1.PersistentVolume{nil, w.backup()}
			for i, step := range w.steps()[:done] {
				step()
				if i == 0 || i == 2 { // the other steps do not change the PersistentVolume
					backups = append(backups, w.backup())
				}
			}
			choices := history
			for range 2 {
				w.restore(backups[choices%backupCount])
				choices /= backupCount
				agent := []*Service{w.a, w.b}[choices%2]
				choices /= 2
				w.settle(agent)
				if pv := w.backup(); pv != nil && localvolume.NodeOf(pv) == agent.Node {
					w.write()
				}
			}
			w.settle(w.a, w.b)
			w.wantSettled()
			if len(w.holders()) == 0 {
				t.Errorf("after %d steps, history %d has erased the latest write", done, history)
			}
		}
	}
}

func TestAPodWithdrawsThePermissionToErase(t *testing.T) {
	checkThatAPodWithdrawsThePermissionToErase(t, newWorld(t))
}

func checkThatAPodWithdrawsThePermissionToErase(t *testing.T, w *world) {
	t.Helper()
	before := w.backup()
	w.announce()
	w.receive()
	w.finish()
	after := w.backup()
	w.restore(before)
	w.trash.kept = nil
	w.write() // before the agent has settled the move
	w.restore(after)
	w.settle(w.a, w.b)
	w.wantHolders("a")
	if !slices.Equal(w.trash.kept, []string{"v"}) {
		t.Errorf("the pod has taken %q out of the trash", w.trash.kept)
	}
}

func TestTheSourceStaysIfItsTargetIsRemoved(t *testing.T) {
	w := newWorld(t)
	w.announce()
	w.receive()
	w.finish()
	if !w.a.Leaving("v") || w.b.Leaving("v") {
		t.Error("only the source should be leaving")
	}
	w.removed = "b"
	w.settle(w.a)
	w.wantHolders("a", "b")
	if w.a.Leaving("v") {
		t.Error("the directory stays hidden from the report")
	}
}

func TestAnAdoptionDuringAMoveErasesNothing(t *testing.T) {
	w := newWorld(t)
	w.announce()
	w.receive()
	w.restore(localvolume.Adopted(w.backup(), "adoption", "b", w.b.Dir))
	w.settle(w.a, w.b)
	w.wantHolders("a", "b")
	w.wantSettled()
}

func TestAMoveDoesNotOverwriteADirectory(t *testing.T) {
	w := newWorld(t)
	testkit.Must(t, os.CopyFS(filepath.Join(w.b.Dir, "v"), os.DirFS(filepath.Join(w.a.Dir, "v"))))
	w.announce()
	if err := w.tryReceive(); !apierrors.IsConflict(err) || !strings.Contains(err.Error(), "does not overwrite") {
		t.Fatalf("the error is %v", err)
	}
	w.settle(w.a, w.b)
	w.wantHolders("a", "b")
}

// crowd gives the agent a disk of 100 MiB, of which the trash takes 80.
func (w *world) crowd(s *Service) {
	testkit.RequireRoot(w.T)
	testkit.Must(w.T, unix.Mount("tmpfs", s.Dir, "tmpfs", 0, "size=100m"))
	w.Cleanup(func() { testkit.Must(w.T, unix.Unmount(s.Dir, unix.MNT_DETACH)) })
	for i := range 4 {
		file := filepath.Join(s.Dir, fmt.Sprint("trash", i))
		testkit.Must(w.T, os.WriteFile(file, make([]byte, trashFileSize), 0o600))
		w.trash.files = append(w.trash.files, file)
	}
}

func (w *world) wantTrash(count int) {
	w.Helper()
	if len(w.trash.files) != count {
		w.Fatalf("the trash has %d volumes, want %d", len(w.trash.files), count)
	}
}

func TestAMoveTakesOnlyTheTrashThatItNeeds(t *testing.T) {
	w := newWorld(t)
	w.crowd(w.b)
	if err := w.b.ensureRoom(t.Context(), 200*mib); !apierrors.IsConflict(err) {
		t.Errorf("a volume that cannot fit: %v", err)
	}
	w.wantTrash(4)
	testkit.Must(t, os.WriteFile(filepath.Join(w.a.Dir, "v", "large"), bytes.Repeat([]byte("x"), 30*mib), 0o600))
	w.announce()
	w.receive()
	w.wantTrash(3)
}

func TestAnImportTakesRoomFromTheTrash(t *testing.T) {
	w := newWorld(t)
	dir := filepath.Join(w.a.Dir, "v")
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "large"), bytes.Repeat([]byte("x"), 30*mib), 0o600))
	testkit.Must(t, volumearchive.WriteDir(&w.archive, dir))
	w.crowd(w.a)
	testkit.Must(t, os.Mkdir(dir, 0o777))
	testkit.Must(t, w.put(w.a, "import", "", &w.archive))
	w.wantHolders("a")
	w.wantTrash(3)
}
