package pods

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// This file covers the whole termination of a pod, in the order in which it happens.

// terminator takes a pod from syncing through terminating to terminated.
type terminator struct {
	m       *Manager
	state   *podState
	box     *sandbox
	killer  *containerKiller
	volumes *volume.Set
	writer  *statusWriter
	// withdrawn says that the pod's Services have had time to stop sending it clients.
	withdrawn bool
	// unpublished says that the CSI volumes are gone, and finished that the object's deletion was sent to the API.
	unpublished, finished bool
}

// 1. Why a pod terminates.

// eviction is the node's decision to terminate a pod.
type eviction struct {
	why   status.Failure
	grace time.Duration
}

// End terminates a pod on the node's own initiative. The phase becomes Failed, unless the pod had already completed. The
// containers get grace or the pod's own grace period, whichever is shorter. The channel is closed when nothing is running
// and the API has the last status, or immediately for an unknown pod.
func (m *Manager) End(uid types.UID, why status.Failure, grace time.Duration) <-chan struct{} {
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	if w == nil {
		none := make(chan struct{})
		close(none)
		return none
	}
	w.state.mu.Lock()
	w.state.pendingEviction = &eviction{why, grace}
	w.state.mu.Unlock()
	w.state.wakeUp()
	return w.state.done
}

// applyEviction records a pending eviction. A pod that is terminating already keeps its reason, but may get less time.
func (t *terminator) applyEviction(pod *corev1.Pod) error {
	t.state.mu.Lock()
	pending := t.state.pendingEviction
	t.state.pendingEviction = nil
	t.state.mu.Unlock()
	if pending == nil || t.state.rec.Stage == terminated {
		return nil
	}
	t.state.rec.Grace = &pending.grace
	facts := &t.state.rec.Facts
	stillActive := pod != nil && t.state.rec.Stage == syncing && !podrules.HasEnded(pod) && !facts.Complete(pod)
	if stillActive && facts.Failure == nil {
		facts.Failure = &pending.why
		t.state.event("", corev1.EventTypeWarning, pending.why.Reason, pending.why.Message)
	}
	return t.state.save()
}

// checkDeadline fails a pod that has passed its activeDeadlineSeconds, and returns the time that is left.
func (t *terminator) checkDeadline(pod *corev1.Pod) time.Duration {
	const message = "Pod was active on the node longer than the specified deadline"
	facts := &t.state.rec.Facts
	if pod == nil || pod.Spec.ActiveDeadlineSeconds == nil || facts.Failure != nil || facts.Complete(pod) {
		return forever
	}
	left := time.Until(facts.StartTime.Add(time.Duration(*pod.Spec.ActiveDeadlineSeconds) * time.Second))
	if left > 0 {
		return left
	}
	facts.Failure = &status.Failure{Reason: "DeadlineExceeded", Message: message}
	t.state.event("", corev1.EventTypeNormal, "DeadlineExceeded", message)
	return 0
}

// terminationReason says why a syncing pod must stop. It is empty if the pod may keep running.
func (p *podState) terminationReason(pod *corev1.Pod, gone bool) string {
	switch {
	case gone:
		return "the pod was removed"
	case pod.DeletionTimestamp != nil:
		return deletionCause(pod)
	case podrules.HasEnded(pod):
		return "the pod's phase in the API is " + string(pod.Status.Phase)
	case p.rec.Facts.Failure != nil:
		return p.rec.Facts.Failure.Reason + ": " + strings.TrimSpace(p.rec.Facts.Failure.Message)
	case p.rec.Facts.Complete(pod):
		return "the pod's other containers have exited"
	}
	return ""
}

// 2. The grace period begins: the pod is terminating.

// begin moves the pod to terminating and records the end of its grace period. If the record cannot be saved, the pod is
// still terminating in memory.
func (t *terminator) begin(pod *corev1.Pod, gone bool, why string) error {
	t.state.mu.Lock()
	t.state.cancelSync()
	t.state.mu.Unlock()
	t.state.log.Info("stopping the pod", "why", why)
	t.m.pauses.interrupt(t.state.uid, why)
	t.m.allocations.cancelResize(t.state.uid)
	t.state.rec.Stage = terminating
	t.m.admitter.update(t.state.uid, t.state.rec)
	t.state.rec.StopUntil = time.Now().Add(t.grace(pod, gone))
	t.state.rec.Facts.Stopping = true
	for name, f := range t.state.rec.Facts.Containers {
		f.Waiting = nil
		if f.Running() {
			t.state.killing(f, "Stopping container "+name+": "+why)
		}
	}
	if err := t.state.save(); err != nil {
		return err
	}
	failpoint.Here(failpoint.Stopping)
	return nil
}

// grace is how long containers have to exit before they are killed.
func (t *terminator) grace(pod *corev1.Pod, gone bool) time.Duration {
	own := withoutPauses(pod, t.ownGrace(pod, gone))
	if t.state.rec.Grace != nil {
		return min(own, *t.state.rec.Grace)
	}
	return own
}

// ownGrace is the grace period of the pod's deletion, or else of its spec.
func (t *terminator) ownGrace(pod *corev1.Pod, gone bool) time.Duration {
	switch {
	case gone || pod == nil:
		return t.m.cfg.Timing.ForcedGrace
	case pod.DeletionGracePeriodSeconds != nil:
		return time.Duration(*pod.DeletionGracePeriodSeconds) * time.Second
	case pod.Spec.TerminationGracePeriodSeconds != nil:
		return time.Duration(*pod.Spec.TerminationGracePeriodSeconds) * time.Second
	}
	return corev1.DefaultTerminationGracePeriodSeconds * time.Second
}

// 3. The containers stop: preStop hook, signal (sidecars last), SIGKILL.

// syncTerminatingPod takes the next step for each container, and releases the pod once no container is running. If the shim
// does not answer (shimErr), it waits only until the pod is overdue.
func (t *terminator) syncTerminatingPod(ctx context.Context, pod *corev1.Pod, gone bool, shimErr error) (time.Duration, error) {
	if shimErr != nil && !t.overdue() {
		return 0, shimErr
	}
	if until := time.Now().Add(t.grace(pod, gone)); until.Before(t.state.rec.StopUntil) {
		t.state.rec.StopUntil = until // a second deletion with a shorter grace period
	}
	if !t.state.rec.Facts.AnyRunning() || t.box.shim == nil || t.overdue() {
		return 0, t.release(ctx)
	}
	return t.stopContainers(ctx, pod, t.state.rec.StopUntil)
}

// stopContainers takes the next step for each container that is still running, and returns how long to wait.
func (t *terminator) stopContainers(ctx context.Context, pod *corev1.Pod, until time.Time) (time.Duration, error) {
	mayWait := pod != nil && time.Now().Before(until) && t.m.parts.AwaitWithdrawal != nil
	if mayWait && !t.withdrawn {
		t.m.parts.AwaitWithdrawal(ctx, pod)
	}
	t.withdrawn = true
	wait := t.m.cfg.Timing.KillWait - time.Since(until)
	for name, f := range t.state.rec.Facts.Containers {
		if !f.Running() {
			continue
		}
		next, err := t.killer.kill(ctx, findContainer(pod, name), f, until, t.maySignal(pod, name))
		if err != nil {
			return 0, err
		}
		wait = min(wait, next)
	}
	return max(wait, time.Millisecond), nil
}

// minGrace is the minimum time between the stop signal and SIGKILL, however long the preStop hook took.
const minGrace = 2 * time.Second

// containerKiller stops containers: preStop hook, signal, grace period, SIGKILL.
type containerKiller struct {
	state  *podState
	timing Timing
	box    *sandbox
	all    map[string]*killProgress // by the container's ID in the shim
}

// killProgress records how far the termination of one container has come.
type killProgress struct {
	hook     *hookRun  // preStop; nil if there is none
	hookOver bool      // the worker no longer waits for the hook
	signaled time.Time // zero before
	killed   bool
}

// kill takes the next step to stop a container by the deadline until, and returns how long to wait before the following
// step. c is nil if the pod's spec is unknown. While maySignal is false, the container gets the stop signal only at the
// deadline. A preStop hook that fails or runs out of time does not keep the container from being stopped. The only error is
// a signal that could not be sent, and the next call sends it again.
func (k *containerKiller) kill(ctx context.Context, c *corev1.Container, f *status.Container, until time.Time, maySignal bool) (time.Duration, error) {
	pod, _ := k.state.desired()
	skipsHook := skippedPause(pod, c) > 0
	p := k.all[f.ID]
	if p == nil {
		p = &killProgress{}
		k.all[f.ID] = p
		if c != nil && c.Lifecycle != nil && c.Lifecycle.PreStop != nil && !skipsHook && time.Now().Before(until) {
			p.hook = k.box.startHook(ctx, c, f, c.Lifecycle.PreStop)
		}
	}
	if p.hook != nil && !p.hookOver {
		finished := p.hook.finished()
		if wait := time.Until(until); !finished && !skipsHook && wait > 0 {
			return wait, nil
		}
		p.hook.cancel()
		p.hookOver = true
		if finished && p.hook.err != nil {
			k.state.log.Info("the preStop hook failed", "container", c.Name, "error", p.hook.err)
			k.state.event(c.Name, corev1.EventTypeWarning, "FailedPreStopHook", "PreStopHook failed")
		}
	}
	if wait := time.Until(until); !maySignal && wait > 0 {
		return wait, nil
	}
	if p.signaled.IsZero() {
		if err := k.signal(ctx, f, signalNumber(f.StopSignal)); err != nil {
			return 0, err
		}
		p.signaled = time.Now()
	}
	if wait := max(time.Until(until), time.Until(p.signaled.Add(minGrace))); wait > 0 {
		return wait, nil
	}
	if !p.killed {
		if err := k.signal(ctx, f, unix.SIGKILL); err != nil {
			return 0, err
		}
		p.killed = true
		name, _ := k.state.byID(f.ID)
		k.state.killing(f, "Container "+name+" did not stop within its grace period and was killed")
	}
	return k.timing.KillWait, nil
}

func (k *containerKiller) signal(ctx context.Context, f *status.Container, number unix.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, k.timing.Call)
	defer cancel()
	return k.box.m.metrics.call("stop_container", func() error { return k.box.shim.Signal(ctx, f.ID, int(number)) })
}

// forget drops the progress of an attempt that has ended.
func (k *containerKiller) forget(id string) {
	if p := k.all[id]; p != nil && p.hook != nil {
		p.hook.cancel()
	}
	delete(k.all, id)
}

// maySignal reports whether a container may get its stop signal. Sidecars stop last, in the reverse order of their start.
func (t *terminator) maySignal(pod *corev1.Pod, name string) bool {
	if c := findContainer(pod, name); c == nil || !podrules.IsSidecar(c) || isMainContainer(pod, name) {
		return true
	}
	for other, f := range t.state.rec.Facts.Containers {
		if !f.Running() || other == name {
			continue
		}
		c := findContainer(pod, other)
		if c == nil || !podrules.IsSidecar(c) || isMainContainer(pod, other) || initIndex(pod, other) > initIndex(pod, name) {
			return false
		}
	}
	return true
}

// overdue reports whether the containers have had enough time to die of SIGKILL. The sandbox is then removed by force.
func (t *terminator) overdue() bool {
	return time.Since(t.state.rec.StopUntil) >= t.m.cfg.Timing.KillWait
}

// 4. The node cleans up: the pod is terminated.

// release removes the pod's shim, cgroup, link, mounts and files. Logs and the record stay. It stops at the first step that
// fails, except for the shim's shutdown, and is safe to call again.
func (t *terminator) release(ctx context.Context) error {
	if t.box.shim != nil {
		// A failure is only logged, because killSandbox below kills whatever is left.
		if err := t.box.shutDown(ctx); err != nil {
			t.state.log.Error("the shim did not shut down; killing it", "error", err)
		}
		t.box.shim = nil
		t.box.watching = nil
		failpoint.Here(failpoint.ShutDown)
	}
	err := t.killSandbox(ctx)
	t.m.admitter.markKilled(t.state.uid) // a process that survives SIGKILL is stuck in the kernel, possibly forever
	if err != nil {
		return err
	}
	failpoint.Here(failpoint.CleanedUp)

	if !t.state.rec.HostNetwork {
		if err := t.m.parts.Links.Detach(ctx, string(t.state.uid)); err != nil {
			return err
		}
	}
	failpoint.Here(failpoint.Detached)
	if err := t.state.releaseDevices(ctx); err != nil { // before the volumes, which may hang
		return err
	}
	if err := t.releaseDisk(ctx); err != nil {
		return err
	}
	failpoint.Here(failpoint.DiskReleased)

	for name, f := range t.state.rec.Facts.Containers {
		if f.Running() {
			t.state.recordLost(f, "Container "+name+" did not exit in time and was killed with its sandbox")
		}
	}
	t.state.rec.Stage = terminated
	t.state.rec.Sandbox = false
	t.m.admitter.update(t.state.uid, t.state.rec)
	t.state.rec.Facts.Stopping = true
	t.state.rec.Facts.SandboxReady = false
	t.state.rec.Facts.Final = true
	if t.state.skipStatus {
		return nil
	}
	if err := t.state.save(); err != nil {
		return err
	}
	failpoint.Here(failpoint.Released)
	return nil
}

// killSandbox removes what the shim has left behind. If a process is stuck in the kernel, the pod stays, because that
// process's writes can still arrive.
func (t *terminator) killSandbox(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.m.cfg.Timing.Call)
	defer cancel()
	err := client.Cleanup(ctx, t.state.runDir)
	if errors.Is(err, context.DeadlineExceeded) {
		t.state.event("sandbox", corev1.EventTypeWarning, "FailedKillPod",
			"The pod cannot be removed until its processes exit. They are probably blocked on an unresponsive NFS server or disk. Fix the storage, or reboot the node")
	}
	return err
}

// releaseDisk removes everything but the record and the CSI volumes.
func (t *terminator) releaseDisk(ctx context.Context) error {
	if err := t.removeKeptFiles(); err != nil {
		return err
	}
	// This must succeed first, or RemoveAll could descend into a volume that is still mounted.
	if err := t.releaseSandboxFiles(ctx); err != nil {
		return err
	}
	return dirtree.RemoveAll(t.box.files.volumes())
}

// releaseSandboxFiles unmounts everything but the CSI volumes, and removes the files that a new sandbox creates again.
func (t *terminator) releaseSandboxFiles(ctx context.Context) error {
	if err := t.unmountRootfs(ctx); err != nil {
		return err
	}
	if err := t.volumes.Unmount(ctx, t.state.dataDir); err != nil {
		return err
	}
	for _, name := range []string{"etc", "message"} {
		if err := dirtree.RemoveAll(filepath.Join(t.state.dataDir, name)); err != nil {
			return err
		}
	}
	return nil
}

// 5. The API gets the last status, the object is deleted, and the pod is forgotten.

// syncTerminatedPod deletes the object of a deleted pod once the API has its last status. It forgets the pod once the
// object is gone. A static pod does not wait for the API, because the next pod of its name must start without a server.
func (t *terminator) syncTerminatedPod(ctx context.Context, pod *corev1.Pod, gone bool) (time.Duration, error) {
	t.m.allocations.remove(t.state.uid)
	// If this fails, the pod is neither forgotten nor deleted, but closeDone still runs before the error is returned.
	err := t.unpublish(ctx)
	if err == nil && (gone || t.state.cameBack(pod)) {
		return 0, t.forget()
	}
	if t.writer.done() {
		t.state.closeDone()
	}
	if err != nil {
		return 0, err
	}
	if pod.DeletionTimestamp == nil {
		return forever, nil
	}
	if !oci.Static(pod) && (t.finished || !t.writer.done()) { // already deleted, or the last status is not written yet
		return forever, nil
	}
	// NotFound and Conflict mean that the pod is already gone, or that another pod has its name.
	if err := t.m.parts.Cluster.Finish(ctx, pod); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
		return 0, err
	}
	failpoint.Here(failpoint.Finished)
	t.finished = true
	return forever, nil
}

// unpublish unmounts the CSI volumes and disk images. It runs after the last status was handed to the writer, so that a
// hanging driver cannot keep a Job from completing.
func (t *terminator) unpublish(ctx context.Context) error {
	if t.unpublished {
		return nil
	}
	err := t.volumes.Unpublish(ctx)
	t.unpublished = err == nil
	if err != nil && ctx.Err() == nil {
		message := "The pod cannot be removed until its volumes are unmounted: " + err.Error()
		t.state.problemEvent("volumes", corev1.EventTypeWarning, "FailedUnmount", message, problem.Of(err))
	}
	return err
}

// forget removes the pod's last files and returns errForgotten, which stops its worker.
func (t *terminator) forget() error {
	if t.state.rec.Name != "" {
		if err := t.removeLogs(); err != nil {
			return err
		}
	}
	for _, dir := range []string{t.state.runDir, t.state.dataDir} {
		if err := dirtree.RemoveAll(dir); err != nil {
			return err
		}
		failpoint.Here(failpoint.RunRemoved)
	}
	t.m.users.release(t.state.rec.Users)
	t.m.admitter.forget(t.state.uid)
	return errForgotten
}
