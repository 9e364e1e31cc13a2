package pods_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// agentFile names the environment variable by which the test's program becomes an agent that is to be killed.
const agentFile = "HOLT_TEST_AGENT"

// killed says what such an agent works with.
type killed struct {
	Run, Data, Images, Group, Shim string
	Pod                            *corev1.Pod
	// Volume is the pod's claim "data", of the driver Plugin. It may be nil.
	Volume *corev1.PersistentVolume
	Plugin plugins.Plugin
}

// agentToKill runs one pod until a failpoint ends the process; it gives up after a while.
func agentToKill(file string) int {
	var k killed
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, &k)
	}
	var store *image.Store
	if err == nil {
		store, err = image.Open(k.Images, image.Options{}, slog.New(slog.DiscardHandler))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	api := newAPI()
	api.create(k.Pod)
	api.give("data", k.Volume)
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	drivers, stopDrivers := newStorage(k.Plugin, k.Volume).open(nodepaths.Paths{}.OrBelow(k.Data), log)
	defer stopDrivers()
	m := pods.New(pods.Config{NodeIPs: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, RunDir: k.Run, DataDir: k.Data,
		CgroupRoot: k.Group, ShimBinary: k.Shim}, pods.Parts{Cluster: api, Sources: api, Images: store, Mounter: store,
		Users: store, Links: &links{}, CSI: drivers},
		log)
	api.changed(m.Sync)
	err = m.Run(ctx)
	fmt.Fprintln(os.Stderr, "the agent was not killed:", err)
	return 1
}

// killAgentAt runs another agent on this node, whose own does not run meanwhile, until it dies at the point.
func (n *node) killAgentAt(point failpoint.Point, pod *corev1.Pod) {
	n.Helper()
	if err := n.store.Close(); err != nil {
		n.Fatal(err)
	}
	images := filepath.Join(filepath.Dir(n.cfg.DataDir), "images")
	k := killed{Run: n.cfg.RunDir, Data: n.cfg.DataDir, Images: images,
		Group: n.cfg.CgroupRoot, Shim: n.cfg.ShimBinary, Pod: pod}
	if n.storage != nil {
		k.Volume = n.storage.volume
		k.Plugin = n.storage.plugin
	}
	data, err := json.Marshal(k)
	file := filepath.Join(n.TempDir(), "agent.json")
	if err == nil {
		err = os.WriteFile(file, data, 0o600)
	}
	if err != nil {
		n.Fatal(err)
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), agentFile+"="+file, "HOLT_FAILPOINT="+string(point))
	said, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	if !errors.As(err, &ended) || ended.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		n.Errorf("the agent was not killed at %s: %v\n%s", point, err, said)
	}
	if n.store, err = image.Open(images, image.Options{RetryDelay: time.Millisecond}, slog.New(slog.DiscardHandler)); err != nil {
		n.Fatal(err)
	}
}

// The clean-up of each node checks that no process, mount, cgroup or file of a pod is left.
func TestAnAgentThatIsKilledWhileAPodStarts(t *testing.T) {
	testkit.RequireFailpoints(t)
	for _, point := range failpoint.Starting {
		t.Run(string(point), func(t *testing.T) {
			n := newNode(t)
			n.stop()
			pod := newPod("begun", container("main", "sleep"))
			n.killAgentAt(point, pod)
			n.api.create(pod)
			n.start()
			if s := n.waitReady("begun").Status.ContainerStatuses[0]; s.RestartCount != 0 {
				t.Errorf("status %+v", s)
			}
		})
	}
}

func TestAnAgentThatIsKilledWhileAPodEnds(t *testing.T) {
	testkit.RequireFailpoints(t)
	for _, point := range failpoint.Ending {
		t.Run(string(point), func(t *testing.T) {
			n := newNode(t)
			n.api.create(newPod("ending", container("main", "sleep")))
			pod := n.waitReady("ending").DeepCopy()
			n.stop()
			grace := int64(5)
			now := metav1.NewTime(time.Now().Add(5 * time.Second))
			pod.DeletionTimestamp = &now
			pod.DeletionGracePeriodSeconds = &grace
			n.killAgentAt(point, pod)
			if point == failpoint.Finished || point == failpoint.RunRemoved {
				n.api.remove("ending")
			} else {
				n.api.delete("ending", grace)
			}
			n.start()
			n.waitGone("ending")
			n.await("the pod to be forgotten", func() bool {
				left, err := os.ReadDir(filepath.Join(n.cfg.DataDir, "pods"))
				return err == nil && len(left) == 0
			})
		})
	}
}
