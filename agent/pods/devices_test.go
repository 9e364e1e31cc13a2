package pods_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/testkit"
)

// gpus implements pods.Devices. Its calls hang, or fail, while the test says so.
type gpus struct {
	hang, fail, sick atomic.Bool
	prepared         atomic.Int64

	mu      sync.Mutex
	holders []types.UID
}

func (g *gpus) list() []types.UID {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.holders)
}

func (g *gpus) Prepare(ctx context.Context, pod *corev1.Pod) *pods.DeviceError {
	g.mu.Lock()
	g.holders = append(g.holders, pod.UID)
	g.mu.Unlock()
	if g.hang.Load() {
		<-ctx.Done()
	}
	if g.fail.Load() || ctx.Err() != nil {
		return &pods.DeviceError{Reason: "FailedPrepare"}
	}
	g.prepared.Add(1)
	return nil
}

func (g *gpus) BeforeStart(context.Context, *corev1.Pod, *corev1.Container) (oci.Devices, error) {
	return oci.Devices{Env: map[string]string{"GPU": "a"}}, nil
}

func (g *gpus) Health(*corev1.Pod, *corev1.Container) []corev1.ResourceStatus {
	if !g.sick.Load() {
		return nil
	}
	return []corev1.ResourceStatus{{Name: "example.com/gpu"}}
}

func (g *gpus) Release(_ context.Context, uid types.UID) *pods.DeviceError {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.fail.Load() && slices.Contains(g.holders, uid) {
		return &pods.DeviceError{Reason: "FailedRelease"}
	}
	g.holders = slices.DeleteFunc(g.holders, func(other types.UID) bool { return other == uid })
	return nil
}

func withGPU(name string, args ...string) *corev1.Pod {
	c := container("main", args...)
	c.Resources.Limits = corev1.ResourceList{"example.com/gpu": resource.MustParse("1")}
	c.Resources.Requests = c.Resources.Limits
	return newPod(name, c)
}

func TestDevicesAroundTheContainers(t *testing.T) {
	n := newNode(t)
	n.gpus.fail.Store(true)
	n.api.create(withGPU("job", "env", "GPU"))
	n.await("the Event", func() bool { return n.api.hasEvent("FailedPrepare") })
	if pod := n.api.get("job"); pod.Status.Phase != corev1.PodPending || pod.Status.PodIP != "" {
		t.Errorf("without its devices, the pod has the status %+v", pod.Status)
	}
	n.gpus.fail.Store(false)
	n.waitPhase("job", corev1.PodSucceeded)
	if log := n.log("job", "main"); log != "GPU=a\n" || len(n.gpus.list()) > 0 {
		t.Errorf("log %q, holders %v", log, n.gpus.list())
	}

	n.api.create(withGPU("server", "sleep"))
	n.waitReady("server")
	n.stop()
	n.start()
	n.gpus.sick.Store(true)
	n.DevicesChanged()
	n.waitPod("server", "sick", func(p *corev1.Pod) bool { return len(p.Status.ContainerStatuses[0].AllocatedResourcesStatus) > 0 })
	if count := n.gpus.prepared.Load(); count != 2 {
		t.Errorf("two sandboxes were prepared %d times", count)
	}
	n.gpus.fail.Store(true)
	n.api.delete("server", 1)
	n.await("the Event", func() bool { return n.api.hasEvent("FailedRelease") })
	if pod := n.api.get("server"); pod == nil || pod.Status.Phase != corev1.PodRunning {
		t.Errorf("the pod has ended before its devices are free: %+v", pod)
	}
	n.gpus.fail.Store(false)
	n.waitGone("server")
}

func TestDevicesThatHang(t *testing.T) {
	n := newNode(t)
	n.gpus.hang.Store(true)
	n.api.create(withGPU("deleted", "sleep"))
	n.api.create(withGPU("lost", "sleep"))
	n.await("both calls", func() bool { return len(n.gpus.list()) == 2 })
	n.api.create(newPod("plain", container("main", "sleep")))
	n.waitReady("plain")
	n.api.delete("deleted", 30)
	n.waitGone("deleted")
	n.stop()
	testkit.Must(t, os.RemoveAll(filepath.Join(n.cfg.DataDir, "pods", string(n.api.get("lost").UID))))
	n.api.remove("lost")
	n.start()
	n.await("the lost pod's devices", func() bool { return len(n.gpus.list()) == 0 })
	if n.api.hasEvent("FailedPrepare") {
		t.Error("a cancelled call made an Event")
	}
}

// A Node goes on listing the resource of a device plug-in that was uninstalled.
func TestClaimProvidesAnExtendedResource(t *testing.T) {
	n := newNode(t, func(c *pods.Config) { c.Allocatable = corev1.ResourceList{"example.com/gpu": {}} })
	claimed := withGPU("claimed", "exit", "0")
	claimed.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{
		RequestMappings: []corev1.ContainerExtendedResourceRequest{{ContainerName: "main", ResourceName: "example.com/gpu"}}}
	n.api.create(claimed)
	n.api.create(withGPU("rejected", "exit", "0"))
	n.waitPhase("claimed", corev1.PodSucceeded)
	n.waitPhase("rejected", corev1.PodFailed)
}
