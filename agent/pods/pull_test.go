package pods_test

import (
	"archive/tar"
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// faultyRegistry serves the tests' program as an image, and answers requests for blobs with a fault as long as there is one.
func faultyRegistry(t *testing.T) (ref string, fault *atomic.Pointer[http.HandlerFunc]) {
	t.Helper()
	program, err := os.ReadFile(insideProgram(t))
	if err != nil {
		t.Fatal(err)
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "inside", Mode: 0o755, Size: int64(len(program))}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(program); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	content := static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer) // gzip is slow under the race detector
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: v1.Config{Entrypoint: []string{"/inside"}}})
	if err == nil {
		img, err = mutate.AppendLayers(img, content)
	}
	if err != nil {
		t.Fatal(err)
	}
	quiet := log.New(io.Discard, "", 0)
	inner := registry.New(registry.Logger(quiet))
	fault = &atomic.Pointer[http.HandlerFunc]{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := fault.Load(); f != nil && r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
			(*f)(w, r)
			return
		}
		inner.ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = quiet
	server.Start()
	t.Cleanup(server.Close)
	parsed, err := name.ParseReference(strings.TrimPrefix(server.URL, "http://") + "/inside:1")
	if err != nil {
		t.Fatal(err)
	}
	way := &http.Transport{}
	defer way.CloseIdleConnections()
	if err := remote.Write(parsed, img, remote.WithTransport(way)); err != nil {
		t.Fatal(err)
	}
	return parsed.Name(), fault
}

// A pod tells what is wrong with its registry, and runs once that is over.
func TestAPodOutwaitsItsRegistry(t *testing.T) {
	t.Parallel()
	faults := map[string]http.HandlerFunc{
		"lies":    func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "another content") },
		"breaks":  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"refuses": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) },
		"fails":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
	}
	for what, f := range faults {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			ref, fault := faultyRegistry(t)
			fault.Store(&f)
			main := container("main", "sleep")
			main.Image = ref
			n.api.create(newPod(what, main))
			n.waitPod(what, "waiting", func(p *corev1.Pod) bool {
				s := p.Status.ContainerStatuses
				return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == "ImagePullBackOff" &&
					strings.Contains(s[0].State.Waiting.Message, ref)
			})
			fault.Store(nil)
			n.waitReady(what)
			if !n.api.hasEvent("Pulled") || !n.api.hasEvent("Failed") {
				t.Errorf("events %v", n.api.eventList())
			}
		})
	}
}

// An image that is named instead of one that did not work is not held up by what became of that.
func TestAnotherImageIsPulledAtOnce(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.Pull = time.Hour
		c.Timing.PullMax = time.Hour
	})
	broken, fault := faultyRegistry(t)
	fails := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	fault.Store(&fails)
	main := container("main", "sleep")
	main.Image = broken
	n.api.create(newPod("mended", main))
	n.waitPod("mended", "waiting", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == "ImagePullBackOff"
	})
	whole, _ := faultyRegistry(t)
	n.api.change("mended", func(p *corev1.Pod) { p.Spec.Containers[0].Image = whole })
	n.waitReady("mended")
}

func TestAPullThatIsNoLongerNeededHoldsNothingUp(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"imported", "replaced"} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			stalled, fault := faultyRegistry(t)
			working, _ := faultyRegistry(t)
			n := newNode(t)
			var pulling atomic.Bool
			stalls := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				pulling.Store(true)
				<-r.Context().Done()
			})
			fault.Store(&stalls)
			first := container("first", "sleep")
			first.Image = stalled
			second := container("second", "sleep")
			second.Image = working
			n.api.create(newPod(reason, first, second))
			n.waitPod(reason, "pulling", func(*corev1.Pod) bool { return pulling.Load() })
			if reason == "imported" {
				importImage(t, n.store, ociarchive.Spec{Name: stalled, Config: ociv1.ImageConfig{Entrypoint: []string{"/inside"}},
					Layers: []ociarchive.Layer{{"/inside": {Source: insideProgram(t), Mode: 0o755}}}})
				n.api.change(reason, func(p *corev1.Pod) { p.Labels = map[string]string{"wakes": "the-worker"} })
			} else {
				n.api.change(reason, func(p *corev1.Pod) { p.Spec.Containers[0].Image = working })
			}
			n.waitReady(reason)
		})
	}
}

// A container that could not be made of one image is made of the next, and not of what is there already.
func TestAContainerIsMadeOfTheImageThatIsWanted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	ofRoot, _ := faultyRegistry(t)
	main := container("main", "cat", "/etc/which")
	yes := true
	main.Image = ofRoot
	main.SecurityContext = &corev1.SecurityContext{RunAsNonRoot: &yes}
	n.api.create(newPod("choosy", main))
	n.waitPod("choosy", "waiting", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && s[0].State.Waiting.Reason == "CreateContainerConfigError"
	})
	const ofNobody = "holt.local/nobody:1"
	importImage(t, n.store, ociarchive.Spec{Name: ofNobody, Config: ociv1.ImageConfig{Entrypoint: []string{"/inside"}, User: "65534"},
		Layers: []ociarchive.Layer{{
			"/inside":    {Source: insideProgram(t), Mode: 0o755},
			"/etc/which": {Data: []byte("nobody's\n")},
		}}})
	n.api.change("choosy", func(p *corev1.Pod) { p.Spec.Containers[0].Image = ofNobody })
	got := n.waitPhase("choosy", corev1.PodSucceeded)
	if text := n.log("choosy", "main"); text != "nobody's\n" || got.Status.ContainerStatuses[0].RestartCount != 0 {
		t.Errorf("it said %q; status %+v", text, got.Status)
	}
}
