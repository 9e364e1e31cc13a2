package pods_test

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/testkit"
)

func newTask(args ...string) *corev1.Pod {
	pod := newPod("task", container("main", args...))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Annotations = map[string]string{composepod.MayFinishAnnotation: "true"}
	return pod
}

func hasRunAgain(pod *corev1.Pod) bool {
	statuses := pod.Status.ContainerStatuses
	return len(statuses) > 0 && statuses[0].LastTerminationState.Terminated != nil
}

func TestATaskIsRestartedUntilItExitsWithZero(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newTask("once", "/data/file")
	pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	n.api.create(pod)
	got := n.waitPod("task", "the finish", composepod.PodHasFinished)
	if restarts := got.Status.ContainerStatuses[0].RestartCount; restarts != 1 || got.Status.Phase != corev1.PodRunning {
		t.Errorf("the pod is %s after %d restarts", got.Status.Phase, restarts)
	}
}

func TestAnExitDuringAStopIsNoFinish(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	pod := newTask("sleep")
	n.api.create(pod)
	n.waitHandler("task")
	ctx, callOff := context.WithCancel(t.Context())
	<-n.Suspend(ctx, pod.UID, "the node is shutting down", time.Minute)
	callOff()
	n.waitReady("task")
}

func TestAnExitThatTheShimDoesNotOutliveIsNoFinish(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(c *pods.Config) { c.Timing.Finish = time.Hour })
	pod := newTask("exit", "0")
	n.api.create(pod)
	n.waitPod("task", "the exit", composepod.HasExited)
	n.stop()
	testkit.Must(t, client.Cleanup(t.Context(), n.cfg.RunDir+"/pods/"+string(pod.UID)))
	n.start()
	n.waitPod("task", "another run", hasRunAgain)
}

func TestASkippedPauseDoesNotDelayTheKill(t *testing.T) {
	t.Parallel()
	const pause = 3600
	n := newNode(t)
	pod := newPod("stopped", container("main", "stubborn"))
	pod.Annotations = map[string]string{composepod.SkipPauseAnnotation: "true"}
	pod.Spec.TerminationGracePeriodSeconds = new(int64(pause + 1))
	pod.Spec.Containers[0].Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: pause}}}
	n.api.create(pod)
	n.waitHandler("stopped")
	n.api.delete("stopped", pause+1)
	n.waitGone("stopped")
}
