package pods_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/testkit"
)

// giveDirectory binds the PVC "data" to a local volume.
func (n *node) giveDirectory(dir string) {
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "data"}}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: dir}
	n.api.give("data", pv)
}

// counter returns a pod that keeps appending to the file with its name in the PVC "data".
func counter(name string) *corev1.Pod {
	pod := withFolder(newPod(name, container("main", "count", "/data/"+name)))
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	return pod
}

func count(dir, name string) int {
	data, _ := os.ReadFile(filepath.Join(dir, name))
	return len(data)
}

func (n *node) awaitCounting(dir, name string) {
	n.Helper()
	before := count(dir, name)
	n.await(name+" to count", func() bool { return count(dir, name) > before })
}

// newNodeWithWriters runs pods that were made by counter.
func newNodeWithWriters(t *testing.T, writers ...*corev1.Pod) (n *node, dir string) {
	dir = t.TempDir()
	n = newNode(t)
	n.giveDirectory(dir)
	for _, pod := range writers {
		n.api.create(pod)
		n.waitReady(pod.Name)
		n.awaitCounting(dir, pod.Name)
	}
	return n, dir
}

func (n *node) whilePaused(limit time.Duration, f func(context.Context) error) (time.Duration, error) {
	return n.WhilePaused(n.Context(), n.Writers("default", "data"), limit, f)
}

func (n *node) wantWriters(claim string, want ...string) {
	n.Helper()
	var got []string
	for _, pod := range n.Writers("default", claim) {
		got = append(got, pod.Name)
	}
	if !slices.Equal(got, want) {
		n.Errorf("the writers of %s are %v, want %v", claim, got, want)
	}
}

func TestPausedPodsStandStillAndFailNoProbe(t *testing.T) {
	t.Parallel()
	probed := counter("a")
	probed.Spec.Containers[0].LivenessProbe = execProbe("append", "/data/alive", "x")
	probed.Spec.Containers[0].LivenessProbe.TimeoutSeconds = 1
	probed.Spec.Containers[0].ReadinessProbe = execProbe("cat", "/data/a-pipe")
	probed.Spec.Containers[0].ReadinessProbe.TimeoutSeconds = 3
	n, dir := newNodeWithWriters(t, counter("b"))
	pipe := filepath.Join(dir, "a-pipe")
	touch(t, pipe)
	n.api.create(probed)
	n.waitReady("a")

	// The readiness probe hangs in reading a pipe, so that the pause begins in the middle of it.
	testkit.Must(t, syscall.Mkfifo(pipe+".new", 0o666))
	testkit.Must(t, os.Rename(pipe+".new", pipe))
	n.await("the probe to open the pipe", func() bool {
		writer, err := os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		if err == nil {
			t.Cleanup(func() { writer.Close() })
		}
		return err == nil
	})
	touch(t, pipe+".new")
	testkit.Must(t, os.Rename(pipe+".new", pipe))

	pause, err := n.whilePaused(time.Minute, func(context.Context) error {
		before := count(dir, "a") + count(dir, "b")
		<-time.After(3 * time.Second) // the length of the pause
		if count(dir, "a")+count(dir, "b") != before {
			t.Error("a paused pod has written")
		}
		return nil
	})
	if err != nil || pause < 3*time.Second {
		t.Fatalf("the pause took %s and ended with %v", pause, err)
	}
	n.awaitCounting(dir, "b")
	for range 2 {
		n.awaitCounting(dir, "alive")
	}
	if status := n.api.get("a").Status.ContainerStatuses[0]; status.RestartCount > 0 || !status.Ready || n.api.hasEvent("Unhealthy") {
		t.Errorf("a probe has failed: %+v; the events: %v", status, n.api.eventList())
	}
}

func TestTheLimitResumesPodsWithoutWaitingForTheWork(t *testing.T) {
	t.Parallel()
	n, dir := newNodeWithWriters(t, counter("a"))
	_, err := n.whilePaused(500*time.Millisecond, func(ctx context.Context) error {
		<-ctx.Done()
		n.awaitCounting(dir, "a")
		return nil
	})
	if !errors.Is(err, pods.ErrPauseTooLong) {
		t.Errorf("the pause ended with %v", err)
	}

	// Pauses of the same pod take turns, and each gets the error of its own work.
	failure := errors.New("the disk is full")
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			if _, err := n.whilePaused(time.Minute, func(context.Context) error { return failure }); err != failure {
				t.Errorf("the pause ended with %v", err)
			}
		})
	}
	all.Wait()
}

func TestStoppingOnePodBreaksThePauseOfAll(t *testing.T) {
	t.Parallel()
	hooked := counter("deleted")
	hooked.Spec.Containers[0].Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Exec: inside("append", "/data/hook", "x")}}
	killed := counter("killed")
	n, dir := newNodeWithWriters(t, hooked, killed, counter("other"))
	breaks := func(name string, stop func()) {
		_, err := n.whilePaused(time.Minute, func(ctx context.Context) error {
			stop()
			<-ctx.Done()
			n.awaitCounting(dir, "other")
			return nil
		})
		if err == nil || !strings.Contains(err.Error(), "pod default/"+name) {
			t.Errorf("the pause ended with %v, want an error about the pod %s", err, name)
		}
	}
	breaks("deleted", func() { n.api.delete("deleted", 300) })
	n.waitGone("deleted")
	if count(dir, "hook") == 0 {
		t.Error("the preStop hook has not run")
	}
	breaks("killed", func() { testkit.Must(t, n.Kill(killed.UID)) })
}

func TestAStartingPodWritesNothingDuringAPause(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := newNode(t)
	grouped := counter("grouped")
	grouped.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(71))}
	nested := counter("nested")
	nested.Spec.Containers[0].VolumeMounts[0].SubPath = "sub"
	n.api.create(grouped)
	n.awaitEvent("grouped Warning FailedMount")
	n.wantWriters("data", "grouped")
	if pause, err := n.whilePaused(time.Nanosecond, func(context.Context) error { return nil }); pause != 0 || err != nil {
		t.Errorf("pausing a pod that waits for its volume took %s and ended with %v", pause, err)
	}

	_, err := n.WhilePaused(t.Context(), []*corev1.Pod{grouped, nested}, time.Second, func(ctx context.Context) error {
		n.giveDirectory(dir)
		n.api.create(nested)
		n.await("the limit to expire for the pod that is ready to start", func() bool {
			entries, _ := os.ReadDir(dir)
			info, err := os.Stat(dir)
			testkit.Must(t, err)
			changed := len(entries) > 0 || info.Sys().(*syscall.Stat_t).Gid == 71
			if changed && ctx.Err() == nil {
				t.Fatal("the volume has changed during the pause")
			}
			return ctx.Err() != nil
		})
		return nil
	})
	if !errors.Is(err, pods.ErrPauseTooLong) {
		t.Errorf("the pause ended with %v", err)
	}
	n.awaitCounting(dir, "grouped")
	n.awaitCounting(dir, "sub/nested")
}

func TestAPodWithAnOldShimIsNeverFrozen(t *testing.T) {
	t.Parallel()
	old := counter("old")
	n, dir := newNodeWithWriters(t, counter("new"), old)
	writers := n.Writers("default", "data")
	testkit.Must(t, n.CheckPause(t.Context(), writers))
	n.stop()
	defer func() {
		n.start()
		n.await("the next agent to find the pods", func() bool { return len(n.Running()) == 2 })
	}()

	// Answer in the shim's place, as v0.3.0 does.
	runDir := filepath.Join(n.cfg.RunDir, "pods", string(old.UID))
	socket := filepath.Join(runDir, protocol.SocketName)
	testkit.Must(t, os.Rename(socket, socket+".real"))
	defer os.Rename(socket+".real", socket)
	var listener *net.UnixListener
	testkit.Must(t, protocol.SocketAddress(runDir, func(address *net.UnixAddr) (err error) {
		listener, err = net.ListenUnix("unix", address)
		return err
	}))
	listener.SetUnlinkOnClose(false)
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			var request protocol.Request
			if err := protocol.NewReader(conn).Read(&request); err != nil || request.Op != protocol.OpState {
				t.Errorf("the old shim got the request %q (%v)", request.Op, err)
			}
			_ = protocol.Write(conn, protocol.Response{State: &protocol.State{ShimVersion: "1"}})
			conn.Close()
		}
	}()

	_, pauseErr := n.WhilePaused(t.Context(), writers, time.Minute, func(context.Context) error { return errors.New("the work has run") })
	for _, err := range []error{pauseErr, n.CheckPause(t.Context(), writers)} {
		if !errors.Is(err, pods.ErrCannotPause) || !strings.Contains(err.Error(), "pod default/old") {
			t.Errorf("the error is %v", err)
		}
	}
	n.awaitCounting(dir, "new")
}

func TestWriters(t *testing.T) {
	t.Parallel()
	n, _ := newNodeWithWriters(t, counter("running"))
	readOnlyMount := withFolder(newPod("read-only-mount", container("main", "sleep")))
	readOnlyMount.Spec.Containers[0].VolumeMounts[0].ReadOnly = true
	readOnlyClaim := withFolder(newPod("read-only-claim", container("main", "sleep")))
	readOnlyClaim.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = true
	ephemeral := withFolder(newPod("own", container("main", "sleep")))
	ephemeral.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{}}
	forced := withFolder(newPod("forced", container("main", "stubborn")))
	for _, pod := range []*corev1.Pod{readOnlyMount, readOnlyClaim, ephemeral, forced, withFolder(newPod("done", container("main", "exit", "0")))} {
		n.api.create(pod)
	}
	n.waitHandler("forced")
	n.waitPhase("done", corev1.PodSucceeded)
	n.await("the finished pod to be no writer", func() bool { return len(n.Writers("default", "data")) == 2 })
	n.wantWriters("data", "forced", "running")
	n.wantWriters("own-v", "own")
	if others := n.Writers("other", "data"); len(others) > 0 {
		t.Errorf("another namespace has %d writers", len(others))
	}

	// A pod that was force-deleted counts until its containers are gone, even if this agent has never seen its spec.
	n.stop()
	n.api.remove("forced")
	n.wantWriters("data", "forced", "running")
	n.start()
	n.await("the deleted pod to be no writer", func() bool { return len(n.Writers("default", "data")) == 1 })
	n.wantWriters("data", "running")
}
