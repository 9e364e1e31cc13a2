package devices_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/devices"
	"github.com/holt-project/holt/agent/grpc/grpctest"
	"github.com/holt-project/holt/agent/plugins"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// agentDir names the environment variable by which the test's program becomes an agent that is to be killed.
const agentDir = "HOLT_TEST_AGENT"

func podWithBoth(api claimAPI) *corev1.Pod {
	pod := newPod("pod", needing("main", gpu, 1))
	api.claim("claim", oneDriver, pod)
	return pod
}

// agentToKill prepares and releases one pod. The arguments are the sockets of the plug-in and of the driver.
func agentToKill(dir string) int {
	ctx := context.Background()
	api := claimAPI{}
	pod := podWithBoth(api)
	m, err := devices.Open(devices.Config{DataDir: dir, Paths: pathsIn(dir), API: api, Changed: func() {}, Log: slog.Default()})
	if err == nil {
		err = m.Plugins.Register(ctx, plugins.Plugin{Name: gpu, Endpoint: os.Args[1], Versions: []string{"v1beta1"}})
	}
	if err == nil {
		err = m.Claims.Register(ctx, plugins.Plugin{Name: oneDriver[0], Endpoint: os.Args[2], Versions: []string{"v1.DRAPlugin"}})
	}
	if err != nil {
		fmt.Println(err)
		return 1
	}
	for len(m.Plugins.Allocatable()) == 0 {
		runtime.Gosched()
	}
	fmt.Println("the agent was not killed:", m.Prepare(ctx, pod), m.Release(ctx, pod.UID))
	return 1
}

// The next agent either runs the pod, or finds that the pod is gone. Afterwards nothing is prepared, and the device is free.
func TestAnAgentThatIsKilled(t *testing.T) {
	testkit.RequireFailpoints(t)
	for _, point := range []failpoint.Point{failpoint.DevicesAllocated, failpoint.ClaimsNoted, failpoint.ClaimsPrepared, failpoint.ClaimsUnprepared} {
		for _, gone := range []bool{false, true} {
			t.Run(fmt.Sprint(point, " gone=", gone), func(t *testing.T) {
				n := newNode(t)
				p := newPlugin(gpu, pluginOptions{}, "a")
				n.stop()
				d := n.newDriver(oneDriver[0], "v1")
				socket := filepath.Join(t.TempDir(), "gpu.sock")
				grpctest.Serve(t, socket, p.methods)
				agent := exec.Command("/proc/self/exe", socket, d.Endpoint)
				agent.Env = append(os.Environ(), agentDir+"="+n.dir, "HOLT_FAILPOINT="+string(point))
				if said, err := agent.CombinedOutput(); err == nil || err.Error() != "signal: killed" {
					t.Fatalf("%v\n%s", err, said)
				}
				pod := podWithBoth(n.api)
				n.start()
				n.plug(p, "gpu.sock", "1/1")
				n.drive(d)
				if !gone {
					n.prepare(pod)
					n.wantCDI(pod, 0, "vendor.com/gpu=a", "one.com/big=claim", "one.com/small=claim")
				}
				for _, uid := range n.Holders() {
					n.want(n.Release(t.Context(), uid), "")
				}
				d.mu.Lock()
				defer d.mu.Unlock()
				if slices.Contains(d.calls, "Prepare claim") && d.calls[len(d.calls)-1] != "Unprepare claim" {
					t.Errorf("the claim stays prepared: %q", d.calls)
				}
				n.prepare(newPod("next", needing("main", gpu, 1)))
			})
		}
	}
}
