package pods_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/testkit"
)

// withJournal returns a pod whose container notes its starts and stops in an emptyDir. Its init container adds a line too.
func withJournal(name string) *corev1.Pod {
	pod := newPod(name, container("main", "journal", "/data/journal", "main"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyOnFailure // the container exits with 0 at its signal
	pod.Spec.InitContainers = []corev1.Container{container("init", "append", "/data/journal", "init")}
	pod.Spec.Volumes = []corev1.Volume{
		{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
		{Name: "info", VolumeSource: corev1.VolumeSource{DownwardAPI: &corev1.DownwardAPIVolumeSource{
			Items: []corev1.DownwardAPIVolumeFile{{Path: "name", FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}}}}}},
	}
	mounts := []corev1.VolumeMount{{Name: "data", MountPath: "/data"}, {Name: "info", MountPath: "/info"}}
	pod.Spec.InitContainers[0].VolumeMounts = mounts
	pod.Spec.Containers[0].VolumeMounts = mounts
	return pod
}

func TestASuspendedPodRunsAgainWithItsFiles(t *testing.T) {
	t.Parallel()
	for name, lift := range map[string]func(*node, context.CancelFunc){
		"when the shutdown is called off": func(_ *node, callOff context.CancelFunc) { callOff() },
		"with the next agent": func(n *node, _ context.CancelFunc) {
			n.stop()
			n.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			pod := withJournal("kept")
			n.api.create(pod)
			address := n.waitReady("kept").Status.PodIP
			hasFile := func(volume, file, want string) func() bool {
				return func() bool {
					text, _ := os.ReadFile(filepath.Join(n.VolumeDir(pod.UID, volume), file))
					return string(text) == want
				}
			}
			n.await("the start", hasFile("data", "journal", "init\nmain begins\n"))

			ctx, callOff := context.WithCancel(t.Context())
			defer callOff()
			<-n.Suspend(ctx, pod.UID, "the node is shutting down", time.Minute)
			got := n.api.get("kept")
			if podrules.HasEnded(got) || podutil.Ready(got) || got.Status.ContainerStatuses[0].State.Running != nil {
				t.Errorf("the suspended pod has the status %+v", got.Status)
			}
			mounted, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
				return !strings.Contains(m.Mountpoint, string(pod.UID)) || !strings.HasPrefix(m.Mountpoint, n.cfg.DataDir), false
			})
			testkit.Must(t, err)
			for _, m := range mounted {
				t.Errorf("%s is still mounted", m.Mountpoint)
			}

			lift(n, callOff)
			n.await("the second start", hasFile("data", "journal", "init\nmain begins\nmain ends\ninit\nmain begins\n"))
			n.await("the downward API's file", hasFile("info", "name", "kept"))
			resumed := n.waitReady("kept").Status
			if resumed.PodIP != address {
				t.Errorf("the pod's address has changed from %s to %s", address, resumed.PodIP)
			}
			if restarts := resumed.InitContainerStatuses[0].RestartCount + resumed.ContainerStatuses[0].RestartCount; restarts > 0 {
				t.Errorf("%d restarts would count against a Job's backoff limit", restarts)
			}
		})
	}
}

func TestASuspendedPodLeavesItsServicesFirstAndCanBeDeleted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("slow", container("main", "stubborn"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.TerminationGracePeriodSeconds = new(int64(3600))
	n.api.create(pod)
	n.waitReady("slow")
	n.waitHandler("slow")
	stopped := n.Suspend(t.Context(), pod.UID, "the node is shutting down", time.Hour)
	got := n.waitPod("slow", "not ready", func(p *corev1.Pod) bool { return !podutil.Ready(p) })
	if got.Status.ContainerStatuses[0].State.Running == nil {
		t.Errorf("the pod was ready until its container had stopped: %+v", got.Status)
	}
	n.api.delete("slow", 1)
	<-stopped
	n.waitGone("slow")
}

func TestSuspensionsAreNoCrashes(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) {
		c.Timing.Restart = time.Hour
		c.Timing.RestartMax = time.Hour
	})
	pod := newPod("web", container("main", "sleep"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	n.api.create(pod)
	for range 3 {
		n.waitReady("web")
		n.waitHandler("web")
		ctx, callOff := context.WithCancel(t.Context())
		<-n.Suspend(ctx, pod.UID, "the node is shutting down", time.Minute)
		callOff()
	}
	last := n.waitReady("web").Status.ContainerStatuses[0].LastTerminationState.Terminated
	if last == nil || !podrules.StoppedByNode(last) {
		t.Errorf("the last run ended with %+v", last)
	}
	if n.api.hasEvent(podrules.ReasonShimDied) {
		t.Errorf("the Events blame the shim: %q", n.api.eventList())
	}
}

// The pod's stand-in is deleted as soon as the pod is ready, so it must not be ready just before it stops.
func TestAnInterruptedSuspensionKeepsThePodUnreadyUntilItHasRestarted(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newPod("slow", container("main", "stubborn"))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.TerminationGracePeriodSeconds = new(int64(3))
	n.api.create(pod)
	n.waitReady("slow")
	n.waitHandler("slow")
	n.Suspend(t.Context(), pod.UID, "the node is shutting down", time.Hour)
	n.waitPod("slow", "not ready", func(p *corev1.Pod) bool { return !podutil.Ready(p) })
	n.stop()
	n.start()
	got := n.waitReady("slow").Status.ContainerStatuses[0]
	if last := got.LastTerminationState.Terminated; last == nil || !podrules.StoppedByNode(last) {
		t.Errorf("the pod was ready with %+v", got)
	}
}
