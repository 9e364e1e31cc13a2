package streams_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/testkit"
)

var serial atomic.Int64

// pod is a real pod, and the node's handler in front of it.
type pod struct {
	*testing.T
	shim     *client.Shim
	dir      string
	url      string
	requests sync.WaitGroup // those that are being served
}

func newPod(t *testing.T) *pod {
	t.Helper()
	testkit.RequireRoot(t)
	p := &pod{T: t, dir: t.TempDir()}
	if err := os.Mkdir(filepath.Join(p.dir, "rootfs"), 0o755); err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(testkit.Program(t, "./testdata/inside"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "rootfs", "inside"), program, 0o755); err != nil {
		t.Fatal(err)
	}
	group := fmt.Sprintf("/holt-streams-test-%d-%d", os.Getpid(), serial.Add(1))
	if p.shim, err = client.Start(t.Context(), client.Launch{Binary: testkit.Shim(t), Dir: filepath.Join(p.dir, "run"),
		Pod: protocol.Pod{UID: "uid", Name: "web", Hostname: "web", CgroupParent: group}}, nil); err != nil {
		t.Fatal(err)
	}
	handler := streams.Handler(streams.Config{LogDir: p.dir, Pods: interactivePod, Allow: func(*http.Request) bool { return true }}, p, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		defer p.requests.Done()
		handler.ServeHTTP(w, r.WithContext(ctx))
	}))
	server.Start()
	p.url = server.URL
	t.Cleanup(func() {
		cancel()
		p.requests.Wait()
		server.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := p.shim.Shutdown(ctx); err != nil {
			t.Error(err)
		}
	})
	return p
}

// container describes one that runs inside.
func (p *pod) container(id string, args ...string) protocol.Container {
	return protocol.Container{
		ID: id, LogPath: filepath.Join(p.dir, "logs", id, "0.log"),
		Spec: &specs.Spec{
			Version: specs.Version,
			Root:    &specs.Root{Path: filepath.Join(p.dir, "rootfs")},
			Process: &specs.Process{Args: append([]string{"/inside"}, args...), Cwd: "/", Env: []string{"PATH=/"}, NoNewPrivileges: true},
			Mounts: []specs.Mount{
				{Destination: "/proc", Type: "proc", Source: "proc"},
				{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "mode=755", "size=64k"}},
				{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"newinstance", "ptmxmode=0666", "mode=0620"}},
			},
			Linux: &specs.Linux{Resources: &specs.LinuxResources{}},
		},
	}
}

func (p *pod) run(c protocol.Container) {
	p.Helper()
	if err := errors.Join(p.shim.Create(p.Context(), c), p.shim.Start(p.Context(), c.ID)); err != nil {
		p.Fatal(err)
	}
}

func (p *pod) ContainerLog(string, string, string, bool) (string, <-chan struct{}, error) {
	done := make(chan struct{})
	close(done)
	return "logs/main/0.log", done, nil
}

func (p *pod) Container(_ context.Context, _, pod, container string) (client.Container, error) {
	switch {
	case pod != "web":
		return client.Container{}, apierrors.NewNotFound(corev1.Resource("pods"), pod)
	case container != "main":
		return client.Container{}, apierrors.NewInternalError(errors.New("container not found"))
	}
	return p.shim.Container(container), nil
}

func (p *pod) PodNetwork(_, pod string) (netip.Addr, string, error) {
	if pod != "web" {
		return netip.Addr{}, "", apierrors.NewNotFound(corev1.Resource("pods"), pod)
	}
	return netip.MustParseAddr("127.0.0.1"), p.shim.NamespacePath("net"), nil
}
