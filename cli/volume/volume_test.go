package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	transferapi "github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/testkit"
)

const imageSize = 1 << 20

// world is an API with the Block claim "data" and its record, and the real transfer service of the nodes a, b and c.
type world struct {
	Cluster
	images map[string]imageFile

	mu     sync.Mutex
	notes  strings.Builder
	record copies.VolumeCopies
	down   string             // a node that is not Ready
	react  func(*copies.Spec) // does the part of the leader and the managers after each write

	listedClaims []corev1.PersistentVolumeClaim
}

type imageFile string

func (f imageFile) Hold(context.Context, string, bool) (string, func() error, error) {
	return string(f), func() error { return nil }, nil
}

func (f imageFile) SendImage(_ context.Context, _ string, send func(string) error) error {
	return send(string(f))
}

func (f imageFile) ReceiveImage(_ context.Context, _ string, fill func(string) error) error {
	return fill(string(f))
}

func (imageFile) KeepImage(_ context.Context, _ string, cancel func() error) error { return cancel() }

// emptyTrash is the inventory of a node that has nothing in its trash.
type emptyTrash struct{ transfer.Inventory }

func (emptyTrash) Keep(transferapi.Kind, string) error { return nil }

func newWorld(t *testing.T, spec copies.Spec) *world {
	spec.Request = imageSize
	spec.Capacity = imageSize
	w := &world{images: map[string]imageFile{}, record: copies.VolumeCopies{ObjectMeta: metav1.ObjectMeta{Name: "v", ResourceVersion: "1"}, Spec: spec},
		react: func(s *copies.Spec) {
			if c := s.Arriving(); c != nil {
				c.Size = imageSize
			}
		}}
	mux := http.NewServeMux()
	log := slog.New(slog.DiscardHandler)
	mux.HandleFunc("/", w.serve)
	server := httptest.NewUnstartedServer(mux)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, server.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	w.Cluster = Cluster{API: api, Note: w.note, Progress: func(string, int64, int64) {}}
	for _, node := range []string{"a", "b", "c"} {
		dir := t.TempDir()
		prefix := client.Path(nodes, "", node, "proxy")
		w.images[node] = imageFile(filepath.Join(dir, "image"))
		testkit.Must(t, os.WriteFile(string(w.images[node]), bytes.Repeat([]byte(node), imageSize), 0o600))
		cfg := streams.Config{Allow: func(*http.Request) bool { return true }}
		if node != "c" { // every transfer to c fails
			cfg.Volumes = (&transfer.Service{API: api, Node: node, Dir: dir, PodsDir: dir, Images: w.images[node], Inventory: emptyTrash{}, Log: log}).Serve
		}
		mux.Handle(prefix+"/", http.StripPrefix(prefix, streams.Handler(cfg, nil, log)))
	}
	return w
}

func (w *world) note(line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notes.WriteString(line + "\n")
}

func (w *world) node(name string) corev1.Node {
	node := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{copies.OfferAnnotation: `{"bytes": 1048576}`}}}
	if name != w.down {
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	}
	return node
}

func (w *world) serve(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var answer any = struct{}{}
	switch path := r.URL.Path; {
	case r.Method == http.MethodPut:
		var next copies.VolumeCopies
		if json.NewDecoder(r.Body).Decode(&next) != nil || next.ResourceVersion != w.record.ResourceVersion {
			out.WriteHeader(http.StatusConflict)
			answer = apierrors.NewConflict(copies.Resource.GroupResource(), "v", errors.New("changed")).ErrStatus
			break
		}
		revision, _ := strconv.Atoi(next.ResourceVersion)
		w.record = next
		w.record.ResourceVersion = strconv.Itoa(revision + 1)
		w.react(&w.record.Spec)
	case strings.HasSuffix(path, "/volumecopies/v"):
		answer = w.record
	case strings.HasSuffix(path, "/volumecopies"):
		answer = map[string]any{"items": []any{w.record}}
	case strings.HasSuffix(path, "/nodes"):
		answer = corev1.NodeList{Items: []corev1.Node{w.node("a"), w.node("b"), w.node("c")}}
	case strings.Contains(path, "/nodes/"):
		answer = w.node(filepath.Base(path))
	case strings.HasSuffix(path, "/persistentvolumeclaims/data"):
		answer = corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"},
			Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound}}
	case strings.HasSuffix(path, "/absent"):
		out.WriteHeader(http.StatusNotFound)
		status := apierrors.NewNotFound(claims.GroupResource(), "absent").ErrStatus
		status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
		answer = status
	case strings.HasSuffix(path, "/persistentvolumeclaims"):
		answer = corev1.PersistentVolumeClaimList{Items: w.listedClaims}
	case strings.HasSuffix(path, "/persistentvolumes/v"):
		answer = corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: copies.Driver}}}}
	}
	_ = json.NewEncoder(out).Encode(answer)
}

func (w *world) want(t *testing.T, err error, message, states string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if (err == nil) != (message == "") || err != nil && !strings.Contains(err.Error(), message) {
		t.Errorf("got the error %v, want %q", err, message)
	}
	if got := describeCopies(&w.record.Spec); got != states {
		t.Errorf("got %q, want %q", got, states)
	}
}

func sized() copies.Spec {
	return copies.Spec{Copies: []copies.Copy{{Node: "a", ID: 1, State: copies.Current, Size: imageSize}}}
}

func replicated(onB copies.State) copies.Spec {
	s := sized()
	s.Mirror = &copies.Mirror{Primary: "a"}
	s.Copies = append(s.Copies, copies.Copy{Node: "b", ID: 2, State: onB, Size: imageSize})
	return s
}

func TestASizedVolumeMovesWithItsBytes(t *testing.T) {
	w := newWorld(t, sized())
	w.want(t, w.Move(t.Context(), "ns", "data", "", "b"), "", "a is Retired, b is Current")
	if got, _ := os.ReadFile(string(w.images["b"])); !bytes.Equal(got, bytes.Repeat([]byte("a"), imageSize)) {
		t.Errorf("the new copy begins with %.10q", got)
	}
	testkit.Must(t, w.Export(t.Context(), "ns", "data", io.Discard))
}

func TestAnInterruptionBetweenTwoMovesIsAnError(t *testing.T) {
	w := newWorld(t, sized())
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	w.Note = func(line string) {
		if strings.HasPrefix(line, "Moved") {
			interrupt()
		}
	}
	w.want(t, w.MoveAll(ctx, "a", "b"), "node a may still have volumes", "a is Retired, b is Current")
}

func TestAFailedMoveIsCancelledByItsSource(t *testing.T) {
	w := newWorld(t, sized())
	w.want(t, w.Move(t.Context(), "ns", "data", "", "c"), "could not find", "a is Current, c is Retired")

	w = newWorld(t, sized())
	testkit.Must(t, os.Truncate(string(w.images["b"]), imageSize/2))
	w.want(t, w.Move(t.Context(), "ns", "data", "", "b"), "the volume has only", "a is Current, b is Retired")

	w = newWorld(t, sized())
	w.record.Spec.Request *= 2
	w.want(t, w.Move(t.Context(), "ns", "data", "", "b"), "node b has room for 1 MiB, and cannot reserve", "a is Current")
}

func TestTheLeaderMovesAReplicatedCopy(t *testing.T) {
	w := newWorld(t, replicated(copies.Current))
	w.react = func(s *copies.Spec) {
		to := s.On("b").MoveTo
		s.FencePeer("a")
		s.Replace("b", to, "")
		s.ConfirmPeer("a")
	}
	const (
		before = "a is Current, b is Current"
		after  = "a is Current, b is Retired, c is Current"
	)
	w.want(t, w.Move(t.Context(), "ns", "data", "", "c"), "--from", before)
	w.want(t, w.Move(t.Context(), "ns", "data", "b", "a"), "third node", before)
	for range 2 {
		w.want(t, w.Move(t.Context(), "ns", "data", "b", "c"), "", after)
	}

	w = newWorld(t, replicated(copies.Stale))
	w.want(t, w.Move(t.Context(), "ns", "data", "a", "c"), "must be Current first", "a is Current, b is Stale")
}

func TestPromoteNeedsAnUnavailableVolumeAndConsent(t *testing.T) {
	w := newWorld(t, replicated(copies.Joining))
	const before = "a is Current, b is Joining"
	w.want(t, w.Promote(t.Context(), "ns", "data", "b", true), "nothing needs to be promoted", before)
	w.down = "a"
	w.want(t, w.Promote(t.Context(), "ns", "data", "c", true), "--node", before)
	w.want(t, w.Promote(t.Context(), "ns", "data", "a", true), "not Ready", before)
	w.want(t, w.Promote(t.Context(), "ns", "data", "b", false), "--accept-loss", before)
	if !strings.Contains(w.notes.String(), "broken file system") {
		t.Errorf("no warning in:\n%s", &w.notes)
	}
	w.want(t, w.Promote(t.Context(), "ns", "data", "b", true), "", "a is Stale, b is Current")
}

func TestPromoteEndsASplitBrain(t *testing.T) {
	w := newWorld(t, replicated(copies.Stale))
	w.want(t, w.Promote(t.Context(), "ns", "data", "a", true), "nothing needs to be promoted", "a is Current, b is Stale")
	w.record.Spec.On("b").Problem = "split brain"
	w.want(t, w.Promote(t.Context(), "ns", "data", "b", true), "nothing needs to be promoted", "a is Current, b is Stale (split brain)")
	w.want(t, w.Promote(t.Context(), "ns", "data", "a", true), "", "a is Current, b is Stale")
}

func TestAFailedMoveSpeaksOnlyForItself(t *testing.T) {
	w := newWorld(t, sized())
	w.want(t, w.Move(t.Context(), "ns", "data", "", "c"),
		"This move has not deleted any data. Run holt volume list to see which node the PVC points to", "a is Current, c is Retired")
}

func TestAMissingObjectIsReportedWithItsNamespace(t *testing.T) {
	w := newWorld(t, sized())
	const message = `"absent" not found in the namespace "ns"`
	w.want(t, w.Export(t.Context(), "ns", "absent", io.Discard), message, "a is Current")
	w.want(t, w.ExportSnapshot(t.Context(), "ns", "absent", io.Discard), message, "a is Current")
}

func TestTheListShowsAnUnfinishedImport(t *testing.T) {
	for incomplete, health := range map[string]copies.Health{"": copies.Healthy, "true": copies.Unavailable} {
		w := newWorld(t, sized())
		claim := corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "v"}}
		claim.Annotations = map[string]string{transferapi.IncompleteAnnotation: incomplete}
		w.listedClaims = append(w.listedClaims, claim)
		rows, err := w.List(t.Context(), "")
		testkit.Must(t, err)
		noted := strings.Contains(rows[0].Note, "an import has not finished")
		if noted != (incomplete != "") || rows[0].Health != health {
			t.Errorf("with the annotation %q, got %+v", incomplete, rows[0])
		}
	}
}
