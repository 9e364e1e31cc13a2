package scheduler_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/testkit"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/scheduler"
	"github.com/holt-project/holt/server/scheduler/dra"
)

// checkAllocations fails if a device has two claims, or if a bound pod lacks a claim's finalizer, devices or reservation.
func (w *world) checkAllocations() (devices int) {
	holders := map[string]string{}
	for _, c := range ct.List[*resourcev1.ResourceClaim](w.Cluster) {
		if c.Status.Allocation == nil {
			continue
		}
		for _, r := range c.Status.Allocation.Devices.Results {
			if other, taken := holders[r.Pool+"/"+r.Device]; taken {
				w.t.Fatalf("the claims %s and %s have the device %s/%s", other, c.Name, r.Pool, r.Device)
			}
			holders[r.Pool+"/"+r.Device] = c.Name
		}
	}
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if c := w.claim(p.Name); p.Spec.NodeName != "" && (len(c.Status.ReservedFor) != 1 || len(c.Finalizers) != 1 ||
			!slices.Contains([]string{"pool", "pool" + p.Spec.NodeName}, c.Status.Allocation.Devices.Results[0].Pool)) {
			w.t.Fatalf("the pod %s is on %s with the claim %v", p.Name, p.Spec.NodeName, c)
		}
	}
	return len(holders)
}

// Writes conflict or fail, and the leader changes, at any step of an allocation.
func TestNoDeviceIsAllocatedTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := deviceWorld(t, "a", "b")
		w.Create(gpus("a", 2), gpus("b", 1), gpus("", 1))
		created := 0
		anyPod := func(t *rapid.T) string {
			pods := ct.List[*corev1.Pod](w.Cluster)
			if len(pods) == 0 {
				testkit.NotApplicable(t, "no pod")
			}
			return pods[rapid.IntRange(0, len(pods)-1).Draw(t, "pod")].Name
		}
		t.Repeat(map[string]func(*rapid.T){
			"create": func(*rapid.T) {
				created++
				w.gpuPod(fmt.Sprint("p", created))
			},
			"delete": func(t *rapid.T) {
				name := anyPod(t)
				w.free(name)
				ct.Edit(w.Cluster, name, func(c *resourcev1.ResourceClaim) { c.Finalizers = nil })
				w.Remove(w.claim(name))
			},
			"plan": func(*rapid.T) {
				w.Now = w.Now.Add(5 * time.Second)
				w.loop.Step()
			},
			"leader": func(*rapid.T) { w.loop = w.Loop(scheduler.New()) },
			"outage": func(*rapid.T) {
				w.Refuse = func([]fsm.Op) error { return errors.New("no quorum") }
				w.loop.Step()
				w.Refuse = nil
			},
			"conflict": func(t *rapid.T) {
				name := anyPod(t)
				w.Refuse = func(ops []fsm.Op) error {
					if i := slices.IndexFunc(ops, func(op fsm.Op) bool { return op.Resource == dra.Claims && op.Name == name }); i >= 0 {
						ops[i].IfRevision = 1
					}
					return nil
				}
				w.loop.Step()
				w.Refuse = nil
			},
			"": func(*rapid.T) { w.checkAllocations() },
		})
		for range 2 { // devices that a failed write has freed wake the other pods, after a backoff
			w.Now = w.Now.Add(15 * time.Second)
			w.Settle(nil, w.loop)
		}
		pods := ct.List[*corev1.Pod](w.Cluster)
		bound := len(slices.DeleteFunc(slices.Clone(pods), func(p *corev1.Pod) bool { return p.Spec.NodeName == "" }))
		if want := min(4, len(pods)); bound != want || w.checkAllocations() != want {
			t.Fatalf("%d of %d pods are bound, with %d devices", bound, len(pods), w.checkAllocations())
		}
	})
}

// A pod whose claim a quota refuses tries again and again. It must not keep the devices from a younger pod.
func TestARefusedClaimHoldsNoDevice(t *testing.T) {
	w := deviceWorld(t, "a")
	w.Reject = func(obj fsm.Value) error {
		if strings.HasPrefix(obj.GetName(), "greedy-") {
			return errors.New("exceeded quota")
		}
		return nil
	}
	w.pod("greedy", oneGPU)
	w.pod("modest", oneGPU)
	for range 5 { // until both have the longest backoff
		ct.Edit(w.Cluster, "gpu", func(c *resourcev1.DeviceClass) { c.Labels = map[string]string{"at": fmt.Sprint(w.Now.Unix())} })
		w.settle()
	}
	w.Create(gpus("a", 1))
	for range 30 {
		w.loop.Step()
		w.Now = w.Now.Add(time.Second)
	}
	if w.on("modest") != "a" {
		t.Errorf("the second pod is on %q", w.on("modest"))
	}
}

// stepUntil plans until the condition holds. Searches take real time, so it cannot use a virtual clock.
func (w *world) stepUntil(what string, done func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); runtime.Gosched() {
		if time.Now().After(deadline) {
			w.t.Fatalf("still waiting for %s", what)
		}
		if at := w.loop.Next(); !at.IsZero() && at.Before(w.Now.Add(time.Minute)) {
			w.Now = at
		}
		w.loop.Step()
	}
}

func TestASlowSearchStallsNoOtherPod(t *testing.T) {
	w := deviceWorld(t, "a")
	w.loop = w.Loop(scheduler.NewWithLimits(dra.Limits{ForegroundWait: time.Nanosecond, Timeout: time.Second}))
	w.Create(gpus("a", 31))
	// The allocator tries every choice of 16 devices, before it knows that 16 more are not left.
	hard := gpuClaim("hard", func(r *resourcev1.ExactDeviceRequest) { r.Count = 16 })
	hard.Spec.Devices.Requests = append(hard.Spec.Devices.Requests, resourcev1.DeviceRequest{Name: "more", Exactly: hard.Spec.Devices.Requests[0].Exactly})
	w.Create(hard)
	w.pod("hard", claiming("hard"))
	w.gpuPod("modest")
	w.pod("plain")
	w.loop.Step()
	if w.on("plain") != "a" || w.why("hard").Message != "" {
		t.Fatalf("after one plan the plain pod is on %q, and the hard pod has the message %q", w.on("plain"), w.why("hard").Message)
	}
	w.stepUntil("the timeout", func() bool { return strings.Contains(w.why("hard").Message, "timed out trying to allocate devices") })
	w.stepUntil("the modest pod", func() bool { return w.on("modest") == "a" })
}

func TestAResultFromTheBackgroundIsVoidIfItsDeviceWasTakenMeanwhile(t *testing.T) {
	w := deviceWorld(t, "a")
	w.loop = w.Loop(scheduler.NewWithLimits(dra.Limits{ForegroundWait: time.Nanosecond, Timeout: time.Minute}))
	w.Create(gpus("a", 1), gpuClaim("quick"))
	slow := strings.Repeat("[0, 1, 2, 3, 4, 5, 6, 7, 8, 9].all(i, ", 4) + "i >= 0))))"
	w.gpuPod("slow", func(r *resourcev1.ExactDeviceRequest) { r.Selectors = selecting(slow) })
	w.loop.Step()
	ct.EditStatus(w.Cluster, "quick", func(c *resourcev1.ResourceClaim) {
		c.Status.Allocation = &resourcev1.AllocationResult{Devices: resourcev1.DeviceAllocationResult{
			Results: []resourcev1.DeviceRequestAllocationResult{{Request: "r", Driver: gpuDriver, Pool: "poola", Device: "d0"}}}}
	})
	w.stepUntil("the decision", func() bool { return w.why("slow").Status != "" })
	if got := w.why("slow").Message; !strings.Contains(got, dra.NoDevices) {
		t.Errorf("the pod is on %q, with the message %q", w.on("slow"), got)
	}
}

func TestBackgroundSearchesAllocateNoDeviceTwice(t *testing.T) {
	w := deviceWorld(t, "a", "b")
	w.loop = w.Loop(scheduler.NewWithLimits(dra.Limits{ForegroundWait: time.Nanosecond, Timeout: time.Minute}))
	w.Create(gpus("a", 5), gpus("b", 5), gpus("", 5))
	for i := range 20 {
		w.gpuPod(fmt.Sprint("p", i), func(r *resourcev1.ExactDeviceRequest) { r.Selectors = selecting(fmt.Sprint(i%7, " >= 0")) })
	}
	w.stepUntil("all decisions", func() bool {
		w.checkAllocations()
		return !slices.ContainsFunc(ct.List[*corev1.Pod](w.Cluster), func(p *corev1.Pod) bool { return w.why(p.Name).Status == "" })
	})
	if n := w.checkAllocations(); n != 15 {
		t.Errorf("%d devices are allocated", n)
	}
}
