package pods_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/testkit"
)

func TestLimitsApplyWithinThoseOfTheNode(t *testing.T) {
	t.Parallel()
	var files unix.Rlimit // the kernel never leaves this one unlimited
	testkit.Must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &files))
	n := newNode(t, func(c *pods.Config) { c.PodPids = 500 })
	for pids, want := range map[string]string{"100": "100", "501": "500"} {
		pod := newPod("pids-"+pids, container("main", "sleep"))
		pod.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("10m")}
		pod.Annotations = map[string]string{composepod.UlimitsAnnotation: "nofile=-1:-1,msgqueue=10:20", composepod.PidsLimitAnnotation: pids}
		n.api.create(pod)
		n.waitReady(pod.Name)
		running := n.shim(pod).Containers[0]
		if got := n.cgroupFile(pod, running.ID, "pids", "pids.max", "pids.max"); got != want {
			t.Errorf("the limit of processes is %s, want %s", got, want)
		}
		table, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", running.PID))
		testkit.Must(t, err)
		got := strings.Join(strings.Fields(string(table)), " ")
		if !strings.Contains(got, "msgqueue size 10 20") || !strings.Contains(got, fmt.Sprint("open files ", files.Max, files.Max)) {
			t.Errorf("the container has these limits:\n%s", table)
		}
	}
	n.awaitEvent(fmt.Sprintf("The ulimit nofile is %d instead of unlimited", files.Max))
	n.awaitEvent("The limit of processes is 500 instead of 501")
}

func withDevice(name, hostPath, permissions string, args ...string) *corev1.Pod {
	pod := newPod(name, container("main", args...))
	pod.Annotations = map[string]string{composepod.DevicesAnnotation: "device:/dev/mine:" + permissions}
	pod.Spec.Volumes = []corev1.Volume{{Name: "device", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: hostPath}}}}
	return pod
}

func TestADeviceOfTheNode(t *testing.T) {
	t.Parallel()
	// Unlike /dev/null, this device is not allowed in every container. Opening it has no effect.
	const device = "/dev/fuse"
	if _, err := os.Stat(device); err != nil {
		testkit.NotApplicable(t, err)
	}
	n := newNode(t)
	n.api.create(withDevice("writer", device, "rw", "open", "/dev/mine"))
	n.api.create(withDevice("reader", device, "r", "open", "/dev/mine"))
	for name, want := range map[string]string{"writer": "read: true, write: true\n", "reader": "read: true, write: false\n"} {
		n.waitPhase(name, corev1.PodSucceeded)
		if got := n.log(name, "main"); got != want {
			t.Errorf("%s printed %q", name, got)
		}
	}
}

func TestAMissingDeviceIsNotCreated(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	missing := filepath.Join(t.TempDir(), "missing")
	n.api.create(withDevice("unplugged", missing, "r", "sleep"))
	n.awaitEvent("the node has no device " + missing)
}

// An older server stores the annotation without checking it.
func TestADeviceNeedsAHostPathVolume(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := withDevice("unchecked", "", "r", "sleep")
	pod.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	n.api.create(pod)
	if message := n.waitWaiting("unchecked", "CreateContainerConfigError"); !strings.Contains(message, "no hostPath volume") {
		t.Errorf("the container waits with the message %q", message)
	}
}
