package deviceplugin

import (
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiresource "k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/grpc"
	"github.com/holt-project/holt/internal/testkit"
)

const gpu corev1.ResourceName = "example.com/gpu"

// The plug-in of this test has two devices, and its stream fails at once.
func TestLostPlugin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Checkpoint: filepath.Join(t.TempDir(), "checkpoint"), Changed: func() {}, Log: slog.New(slog.DiscardHandler)}
		m, err := Open(cfg)
		testkit.Must(t, err)
		testkit.Must(t, m.add(t.Context(), &plugin{resource: gpu, client: grpc.Dial(cfg.Checkpoint + ".sock"), disconnect: func() {},
			devices: map[string]listedDevice{"a": {}, "b": {}}}))
		m.streams.Wait()
		node := corev1.NodeStatus{Capacity: corev1.ResourceList{}, Allocatable: corev1.ResourceList{}}
		write := func(amount string) {
			node.Capacity[gpu] = apiresource.MustParse(amount)
			node.Allocatable[gpu] = apiresource.MustParse(amount)
		}
		after := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			m.Advertise(&node)
			if got := node.Allocatable.Name(gpu, "").String() + "/" + node.Capacity.Name(gpu, "").String(); got != want {
				t.Errorf("the Node has %s, want %s", got, want)
			}
		}
		after(gracePeriod-time.Second, "0/2")
		after(time.Second, "0/0")

		m, err = Open(cfg)
		testkit.Must(t, err)
		write("2")
		after(restartGracePeriod-time.Second, "2/2")
		after(time.Second, "0/0")

		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{
			Limits: corev1.ResourceList{gpu: apiresource.MustParse("1")}}}}}}
		for range 2 {
			if m.Allocate(t.Context(), pod) == nil {
				t.Error("a pod would start without its device")
			}
			after(time.Hour, "0/0")
		}
		testkit.Must(t, m.Release(pod.UID))
		after(0, "0/0")
		write("7") // by an administrator, now that the resource is forgotten
		after(0, "7/7")
	})
}
