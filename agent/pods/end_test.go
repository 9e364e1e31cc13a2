package pods_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/internal/testkit"
)

func TestTheNodeEndsAPod(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("victim", container("main", "stubborn"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	n.waitReady("victim")
	n.waitHandler("victim")
	over := n.End(pod.UID, status.Failure{Reason: "Evicted", Message: "no room", Disrupted: true}, time.Second)
	<-over
	got := n.api.get("victim")
	if got.Status.Phase != corev1.PodFailed || got.Status.Reason != "Evicted" || got.Status.Message != "no room" ||
		condition(got, corev1.DisruptionTarget) != corev1.ConditionTrue {
		t.Errorf("status %+v", got.Status)
	}
	if ended := got.Status.ContainerStatuses[0].State.Terminated; ended == nil || ended.ExitCode != 137 || !n.api.hasEvent("Evicted") {
		t.Errorf("containers %+v, events %v", got.Status.ContainerStatuses, n.api.eventList())
	}
	logs := filepath.Join(n.cfg.Paths.PodLogs(), "default_victim_"+string(pod.UID))
	if _, err := os.Stat(logs); err != nil {
		t.Errorf("its log: %v", err)
	}
	if err := n.Reclaim(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(logs); !os.IsNotExist(err) {
		t.Errorf("its log is still there: %v", err)
	}
	<-n.End("unknown", status.Failure{}, 0)
}

// Such a pod is not being deleted, so only its readiness can take it out of its Services before it stops listening.
func TestAPodThatTheNodeStopsIsNotReadyWhileItStillRuns(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("victim", container("main", "stubborn"))
	pod.Spec.TerminationGracePeriodSeconds = new(int64(3600))
	n.api.create(pod)
	n.waitReady("victim")
	n.waitHandler("victim")
	shutdown := status.Failure{Reason: "Terminated", Message: "the node is shutting down"}
	n.End(pod.UID, shutdown, time.Hour)
	got := n.waitPod("victim", "not ready", func(p *corev1.Pod) bool { return condition(p, corev1.PodReady) == corev1.ConditionFalse })
	if got.Status.ContainerStatuses[0].State.Running == nil {
		t.Errorf("the pod was ready until its container had stopped: %+v", got.Status)
	}
	<-n.End(pod.UID, shutdown, 0)
}

// What the node decided while an earlier agent ended a pod is carried out by the next one.
func TestTheEndOfAPodOutlivesTheAgent(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("victim", container("main", "stubborn"))
	n.api.create(pod)
	n.waitReady("victim")
	n.waitHandler("victim")
	n.End(pod.UID, status.Failure{Reason: "Terminated", Message: "bye"}, 2*time.Second)
	n.await("the signal", func() bool { return n.log("victim", "main") == "ready\nignored\n" })
	n.stop()
	n.start()
	if got := n.waitPhase("victim", corev1.PodFailed); got.Status.Reason != "Terminated" {
		t.Errorf("status %+v", got.Status)
	}
}

func TestAPodThatIsNotTakenOn(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.api.create(newPod("old", container("main", "sleep")))
	n.waitReady("old")
	n.stop()
	n.admit = func(*corev1.Pod) (string, string) { return "Evicted", "The node had condition: [DiskPressure]. " }
	n.start()
	n.api.create(newPod("new", container("main", "sleep")))
	got := n.waitPhase("new", corev1.PodFailed)
	if got.Status.Reason != "Evicted" || got.Status.Message != "Pod was rejected: The node had condition: [DiskPressure]. " {
		t.Errorf("status %+v", got.Status)
	}
	n.waitReady("old")
}

func TestWhatAContainerWroteGoesWithIt(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("two", container("main", "sleep"), container("short", "exit", "3"))
	n.api.create(pod)
	n.waitPod("two", "half over", func(p *corev1.Pod) bool {
		return len(p.Status.ContainerStatuses) == 2 && p.Status.ContainerStatuses[1].State.Terminated != nil
	})
	n.await("one container's files to be left", func() bool {
		left, err := os.ReadDir(filepath.Join(n.cfg.DataDir, "pods", string(pod.UID), "c"))
		return err == nil && len(left) == 1 && left[0].Name() == "main-0"
	})
	places := n.Places(pod)
	if _, err := os.Stat(places.Written["main"]); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(places.Logs["short"]); err != nil {
		t.Error(err)
	}
	for file, in := range map[string]string{"hosts": "etc", "main-0": "message"} {
		if _, err := os.Stat(filepath.Join(places.Files[in], file)); err != nil {
			t.Error(err)
		}
	}
}

// A process of a lost pod that does not die keeps no other pod waiting.
func TestALostProcessThatHangsHoldsUpNobody(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.Sweep = 100 * time.Millisecond
		c.Timing.Call = 3 * time.Second
	})
	n.stop()
	class := filepath.Join("/sys/fs/cgroup/freezer", n.cfg.CgroupRoot, "besteffort")
	if _, err := os.Stat("/sys/fs/cgroup/freezer/cgroup.procs"); err != nil {
		testkit.NotApplicable(t, "a frozen process dies here:", err)
	}
	sleeper := exec.Command("sleep", "1000")
	lost, err := cgroup.Open(n.cfg.CgroupRoot + "/besteffort/podlost")
	if err == nil {
		err = errors.Join(lost.Make("memory"), lost.Make("freezer"), sleeper.Start())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sleeper.Wait() }()
	set := func(file, value string) {
		if err := os.WriteFile(filepath.Join(class, file), []byte(value), 0); err != nil {
			t.Error(err)
		}
	}
	set("freezer.state", "FROZEN") // a folder further up: thawing the pod's own group changes nothing
	defer set("freezer.state", "THAWED")
	set("podlost/cgroup.procs", strconv.Itoa(sleeper.Process.Pid))
	n.start()
	n.await("its end to be tried", func() bool {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", sleeper.Process.Pid))
		return err == nil && strings.Contains(string(status), "ShdPnd:\t0000000000000100")
	})
	pod := newPod("other", container("main", "sleep"))
	pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1m")}
	n.api.create(pod)
	n.waitReady("other")
}

// What a pod has left whose record is lost, its logs and its processes, does not stay for ever.
func TestLostPodsAreSwept(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.Timing.Sweep = 100 * time.Millisecond })
	kept := newPod("kept", container("main", "sleep"))
	lost := newPod("lost", container("main", "sleep"))
	n.api.create(kept)
	n.api.create(lost)
	n.waitReady("kept")
	n.waitReady("lost")
	pid := n.shim(lost).Containers[0].PID
	n.stop()
	n.api.remove("lost")
	run := filepath.Join(n.cfg.RunDir, "pods", string(lost.UID))
	data := filepath.Join(n.cfg.DataDir, "pods", string(lost.UID))
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(run))
	if err != nil || len(mounts) == 0 {
		t.Fatalf("namespaces of the pod: %v, %v", mounts, err)
	}
	for _, m := range mounts {
		if err := unix.Unmount(m.Mountpoint, unix.MNT_DETACH); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{run, filepath.Join(data, "record.json")} {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	n.start()
	n.await("the process to end", func() bool { return unix.Kill(pid, 0) != nil })
	n.await("the logs to be gone", func() bool {
		left, err := filepath.Glob(filepath.Join(n.cfg.Paths.PodLogs(), "*"))
		return err == nil && len(left) == 1 && strings.Contains(left[0], "_kept_")
	})
	n.waitReady("kept")
	n.links.mu.Lock()
	defer n.links.mu.Unlock()
	if len(n.links.addrs) != 1 {
		t.Errorf("addresses %v", n.links.addrs)
	}
}
