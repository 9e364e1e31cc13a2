package devices_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/devices"
	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(agentDir); dir != "" {
		os.Exit(agentToKill(dir))
	}
	goleak.VerifyTestMain(m)
}

// node is a Manager in a folder, with an API that has only ResourceClaims.
type node struct {
	*testing.T
	*devices.Manager
	dir     string
	paths   nodepaths.Paths
	api     claimAPI
	pods    atomic.Pointer[[]*corev1.Pod]
	changes atomic.Int64
	stop    func()
}

func newNode(t *testing.T) *node {
	n := &node{T: t, dir: t.TempDir(), api: claimAPI{}}
	n.paths = pathsIn(n.dir)
	testkit.Must(t, os.MkdirAll(n.paths.DevicePlugins(), 0o700))
	testkit.Must(t, os.MkdirAll(n.paths.PodResources(), 0o700))
	n.start()
	return n
}

func pathsIn(dir string) nodepaths.Paths { return nodepaths.Paths{Redirect: true}.OrBelow(dir) }

func (n *node) start() {
	var err error
	n.Manager, err = devices.Open(devices.Config{Node: "node", DataDir: n.dir, Paths: n.paths, API: n.api, Changed: func() { n.changes.Add(1) },
		Log: slog.New(slog.DiscardHandler), Pods: func() ([]*corev1.Pod, bool) {
			if pods := n.pods.Load(); pods != nil {
				return *pods, true
			}
			return nil, false
		}})
	testkit.Must(n, err)
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	m := n.Manager
	group.Go(func() { m.Run(ctx) })
	n.stop = func() {
		cancel()
		group.Wait()
	}
	n.Cleanup(n.stop)
}

func (n *node) restart() {
	n.stop()
	n.start()
}

// call calls a socket of the agent, once that listens.
func call(ctx context.Context, socket, method string, request, answer any) error {
	c := grpc.Dial(socket)
	defer c.Close()
	for {
		if err := c.Call(ctx, method, request, answer); err == nil || grpc.StatusOf(err).Answered || ctx.Err() != nil {
			return err
		}
	}
}

func (n *node) prepare(pod *corev1.Pod) {
	n.Helper()
	n.want(n.Prepare(n.Context(), pod), "")
}

func (n *node) release(pod *corev1.Pod) {
	n.Helper()
	n.want(n.Release(n.Context(), pod.UID), "")
}

// want checks that an error has the text. An empty text wants no error.
func (n *node) want(err *pods.DeviceError, text string) {
	n.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Reason+": "+err.Message+" ("+string(err.Problem)+")", text) {
		n.Fatalf("got %+v, want %q", err, text)
	}
}

// health returns the allocatedResourcesStatus of a pod's first container as words.
func (n *node) health(pod *corev1.Pod) string {
	var words []string
	for _, status := range n.Health(pod, &pod.Spec.Containers[0]) {
		words = append(words, string(status.Name))
		for _, d := range status.Resources {
			words = append(words, string(d.ResourceID)+":"+string(d.Health))
			if d.Message != nil {
				words = append(words, *d.Message)
			}
		}
	}
	return strings.Join(words, " ")
}

func (n *node) awaitHealth(pod *corev1.Pod, want string) {
	n.Helper()
	testkit.Await(n, want, func() bool { return n.health(pod) == want })
}

func newPod(name string, containers ...corev1.Container) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID("uid-" + name)},
		Spec: corev1.PodSpec{Containers: containers}}
}

func needing(name string, what corev1.ResourceName, count int64) corev1.Container {
	return corev1.Container{Name: name,
		Resources: corev1.ResourceRequirements{Limits: corev1.ResourceList{what: *resource.NewQuantity(count, resource.DecimalSI)}}}
}

// claimAPI has ResourceClaims by name.
type claimAPI map[string]*resourcev1.ResourceClaim

func (a claimAPI) Do(_ context.Context, r client.Request, out any) error {
	if !strings.Contains(r.Path, "/resourceclaims/") || a[path.Base(r.Path)] == nil {
		return apierrors.NewNotFound(resourcev1.Resource("resourceclaims"), path.Base(r.Path))
	}
	data, err := json.Marshal(a[path.Base(r.Path)])
	if err != nil {
		return err
	}
	return json.Unmarshal(data, out)
}

// journal has the calls that a plug-in or driver got, and decides how it answers.
type journal struct {
	mu     sync.Mutex
	calls  []string
	faults map[string]func(context.Context) error // by method
}

func (j *journal) note(ctx context.Context, method string, args ...string) error {
	j.mu.Lock()
	j.calls = append(j.calls, strings.Join(append([]string{method}, args...), " "))
	fault := j.faults[method]
	j.mu.Unlock()
	if fault != nil {
		return fault(ctx)
	}
	return nil
}

// fail sets a method's only fault, or with nil removes it.
func (j *journal) fail(method string, fault func(context.Context) error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults = map[string]func(context.Context) error{method: fault}
}

// hang makes a method wait for the end of its call. The channel is closed at the first call.
func (j *journal) hang(method string) <-chan struct{} {
	called := make(chan struct{})
	tell := sync.OnceFunc(func() { close(called) })
	j.fail(method, func(ctx context.Context) error {
		tell()
		<-ctx.Done()
		return ctx.Err()
	})
	return called
}

func broken(context.Context) error { return grpc.Errorf(grpc.Internal, "on fire") }

// wantCalls checks the calls since the last check.
func (j *journal) wantCalls(t *testing.T, want ...string) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.Equal(j.calls, want) {
		t.Errorf("got the calls %q, want %q", j.calls, want)
	}
	j.calls = nil
}

// repeat sends the latest value of a stream to each client.
type repeat[T any] struct {
	mu      sync.Mutex
	value   T
	changed chan struct{}
}

func (r *repeat[T]) set(value T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != nil {
		close(r.changed)
	}
	r.value = value
	r.changed = make(chan struct{})
}

func (r *repeat[T]) serve(ctx context.Context, _ *grpc.Empty, send func(T) error) error {
	for {
		r.mu.Lock()
		value := r.value
		changed := r.changed
		r.mu.Unlock()
		if err := send(value); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// list is a message whose only field is a list, and text one with a string.
type (
	list[T any] struct {
		Items []T `proto:"1"`
	}
	text struct {
		Value string `proto:"1"`
	}
)

func kubeletSocket(dir string) string { return filepath.Join(dir, "kubelet.sock") }
