package pods

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// forever is the wait that a step returns when only a wake-up can bring more work.
const forever = time.Duration(math.MaxInt64)

// resyncInterval is the longest time between two steps. Nothing should depend on it, but it limits the harm of a lost wake-up.
const resyncInterval = 10 * time.Minute

// errForgotten stops a worker, because nothing of its pod is left.
var errForgotten = errors.New("pod is forgotten")

// worker brings one pod from where it is to where it should be.
type worker struct {
	m          *Manager
	state      *podState
	box        *sandbox
	probes     *probes
	starter    *starter
	terminator *terminator
	writer     *statusWriter
	retry      backoff.Policy
	tally      tally
}

func newWorker(m *Manager, uid types.UID, pod *corev1.Pod) *worker {
	log := m.log.With("uid", uid)
	if pod != nil {
		log = log.With("pod", pod.Namespace+"/"+pod.Name)
	}
	state := &podState{
		cfg:        &m.cfg,
		cluster:    m.parts.Cluster,
		devices:    m.parts.Devices,
		uid:        uid,
		dataDir:    podDir(m.cfg.DataDir, uid),
		runDir:     podDir(m.cfg.RunDir, uid),
		log:        log,
		wake:       make(chan struct{}, 1),
		pod:        pod,
		gone:       pod == nil,
		lastEvents: map[string]lastEvent{},
		done:       make(chan struct{}),
	}
	retry := m.cfg.Timing.retryBackoff()
	box := &sandbox{m: m, state: state, files: &podFiles{dir: state.dataDir, cfg: &m.cfg}, deadline: loadShimDeadline(state.runDir, log)}
	killer := &containerKiller{state: state, timing: m.cfg.Timing, box: box, all: map[string]*killProgress{}}
	source := pauseAwareSource{Source: m.parts.Sources, pauses: m.pauses, dir: box.files.volumes()}
	shared := volume.Node{Source: source, Certificates: m.parts.Certificates, CSI: m.parts.CSI, Sized: m.parts.Sized,
		Cache: &m.volumeCache, Paths: m.cfg.Paths, Observe: m.metrics.volumeSetUp}
	volumes := &volumeKeeper{state: state, cfg: &m.cfg, refresh: &m.refresh, set: volume.New(shared, uid, box.files.volumes(), state.wakeUp, log)}
	writer := &statusWriter{cluster: m.parts.Cluster, log: log, settled: state.wakeUp, kick: make(chan struct{}, 1), retry: retry}
	images := &puller{
		images: countedImages{m.parts.Images, m.metrics}, timing: m.cfg.Timing, auth: podCredentials(&m.parts, state), ran: state.ran,
		event: state.event, wakeUp: state.wakeUp, group: &state.group, states: map[string]*pullState{},
	}
	return &worker{
		m: m, state: state, box: box, writer: writer, retry: retry,
		probes: &probes{state: state, cluster: m.parts.Cluster, box: box, killer: killer,
			running: map[probeKey]context.CancelFunc{}, results: map[probeKey]probe.State{}},
		starter: &starter{m: m, state: state, box: box, volumes: volumes, killer: killer, puller: images,
			hooks: map[string]*hookRun{}, retryAt: map[string]time.Time{}, failed: map[string]*corev1.ContainerStateWaiting{}},
		terminator: &terminator{m: m, state: state, box: box, killer: killer, volumes: volumes.set, writer: writer},
	}
}

// update passes the worker the current version of its pod. nil means that the pod is gone.
func (w *worker) update(pod *corev1.Pod) {
	w.state.mu.Lock()
	gone := pod == nil
	newVersion := !gone && pod != w.state.pod
	changed := gone != w.state.gone || newVersion
	w.state.gone = gone
	if pod != nil {
		w.state.pod = pod
	}
	if w.state.cancelSync != nil && (w.state.gone || w.state.pod.DeletionTimestamp != nil) {
		w.state.cancelSync()
	}
	w.state.mu.Unlock()
	if changed {
		w.state.wakeUp()
	}
}

// run works until nothing is left of the pod, or ctx ends. A step that fails is logged and retried with a backoff, however
// often it fails.
func (w *worker) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer w.state.group.Wait()
	defer w.starter.volumes.set.Stop()
	defer w.state.closeDone()
	defer w.state.logs.close()
	defer cancel()
	syncCtx := w.syncContext(ctx)
	w.state.group.Go(func() { w.writer.run(ctx) })
	w.state.group.Go(func() { w.box.deadline.persist(ctx) })
	var retryDelay time.Duration
	for ctx.Err() == nil {
		if syncCtx.Err() != nil {
			syncCtx = w.syncContext(ctx)
		}
		w.starter.launched = false
		w.starter.volumes.readyFor = nil
		w.state.warned = false
		wait, err := w.countedStep(ctx, syncCtx)
		if errors.Is(err, errForgotten) {
			return
		}
		switch {
		case err == nil:
			retryDelay = 0
		case errors.Is(err, context.Canceled) && syncCtx.Err() != nil && w.state.rec != nil && w.state.rec.Stage == syncing:
			wait = 0 // the pod must terminate, which the next step begins
		case ctx.Err() != nil:
			return
		default:
			if retryDelay > 0 || datadir.IsFull(err) {
				w.reportFailure(err)
			}
			retryDelay = w.retry.Next(retryDelay)
			wait = retryDelay
			w.state.log.Warn("failed to sync the pod; will retry", "in", wait, "error", err)
		}
		if w.state.unsaved && !w.state.skipStatus {
			_ = w.state.save() // a disk that is still full leaves unsaved set
			wait = min(wait, w.m.cfg.Timing.RetryMax)
		}
		if !w.starter.launched || wait > 0 { // otherwise the status is outdated, and the next step follows at once
			w.publish()
		}
		if wait > 0 {
			w.sleep(ctx, syncCtx, wait)
		}
	}
}

// reportFailure records an Event for a step that has failed to tear the pod down, or has failed because the disk is full.
// It does nothing if the step has recorded a more specific one.
func (w *worker) reportFailure(err error) {
	switch {
	case w.state.warned:
	case w.state.rec != nil && w.state.rec.Stage != syncing:
		w.state.event("failure", corev1.EventTypeWarning, "FailedKillPod", "The node cannot stop and remove the pod: "+err.Error())
	case datadir.IsFull(err):
		w.state.event("failure", corev1.EventTypeWarning, "FailedSync", "The node's disk is full. Free up space on it: "+err.Error())
	}
}

// syncContext returns the context for starting the pod. It is canceled as soon as the pod must terminate.
func (w *worker) syncContext(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.state.cancelSync = cancel
	if w.state.gone || w.state.pod.DeletionTimestamp != nil {
		cancel()
	}
	return ctx
}

// sleep waits for d or for a wake-up. Meanwhile, it refreshes the pod's volumes without taking a step, because a step would wake
// the pod's shim and compute its status. If a refresh fails, sleep returns, and the next step deals with the failure.
func (w *worker) sleep(ctx, syncCtx context.Context, d time.Duration) {
	timer := time.After(min(d, resyncInterval))
	volumes := w.starter.volumes
	for {
		select {
		case <-volumes.refreshTimer():
			if volumes.keep(syncCtx, volumes.readyFor).ready {
				continue
			}
		case <-w.state.wake:
		case <-timer:
		case <-ctx.Done():
		}
		return
	}
}

// step does one piece of work, and returns how long the worker may sleep. Zero means that the next step follows
// immediately.
func (w *worker) step(ctx, syncCtx context.Context) (time.Duration, error) {
	pod, gone := w.state.desired()
	if w.state.rec == nil {
		return 0, w.recover(ctx, pod, gone)
	}
	if err := w.terminator.applyEviction(pod); err != nil {
		return 0, err
	}
	if gone || pod.DeletionTimestamp != nil {
		w.state.rec.Deleted = true
	}
	// A shim that hangs must not keep its pod from terminating.
	shimErr := w.box.observe(ctx)
	if shimErr == nil {
		if err := w.probes.follow(ctx, pod); err != nil {
			return 0, err
		}
	}
	switch w.state.rec.Stage {
	case syncing:
		return w.syncPod(ctx, syncCtx, pod, gone, shimErr)
	case terminating:
		return w.terminator.syncTerminatingPod(ctx, pod, gone, shimErr)
	default:
		return w.terminator.syncTerminatedPod(ctx, pod, gone)
	}
}

// syncPod takes one step for a pod that should run, or begins its termination. shimErr says why the shim did not answer.
func (w *worker) syncPod(ctx, syncCtx context.Context, pod *corev1.Pod, gone bool, shimErr error) (time.Duration, error) {
	w.terminator.checkVolumes()
	untilDeadline := w.terminator.checkDeadline(pod)
	if why := w.state.terminationReason(pod, gone); why != "" {
		return 0, w.terminator.begin(pod, gone, why)
	}
	if shimErr != nil {
		return 0, shimErr
	}
	if s := w.state.currentSuspension(); s != nil {
		return w.syncSuspendedPod(ctx, pod, s)
	}
	w.terminator.withdrawn = false // a suspension may have been lifted
	if !w.state.rec.wasAdmitted() {
		if err := w.admit(syncCtx, pod); err != nil || w.state.rec.Stage != syncing {
			return 0, err
		}
		if !w.state.rec.Admitted {
			return untilDeadline, nil
		}
	}
	wait, err := w.starter.converge(syncCtx, pod)
	return min(wait, untilDeadline), err
}

// recover reads the record that an earlier agent left, and finds the pod's shim.
func (w *worker) recover(ctx context.Context, pod *corev1.Pod, gone bool) error {
	rec, err := readRecord(w.state.dataDir)
	deleted := gone || pod.DeletionTimestamp != nil
	if isUnreadable(err) && !deleted {
		w.state.event("record", corev1.EventTypeWarning, "FailedSync",
			"The node cannot read its record of the pod, and leaves the pod as it is. Check the node's disk, or delete the pod: "+err.Error())
		return err
	}
	if err != nil {
		w.state.log.Error("failed to read the pod's record; killing any containers that are still running", "error", err)
	}
	if rec == nil {
		return w.begin(ctx, pod, gone)
	}
	w.m.restorePod(w.state.uid, rec) // the record may have been unreadable when the agent started
	if rec.Stage == terminated {     // an earlier release wrote this stage without freeing the devices
		if err := w.state.releaseDevices(ctx); err != nil {
			return err
		}
	}
	rec.Facts.SetHostIPs(w.m.cfg.NodeIPs.Strings()) // the machine may have another address now
	// On a full disk, the last agent may have reported the pod's final status without being able to record it.
	w.state.skipStatus = rec.Stage != terminated && hasFinalStatus(pod)
	w.state.rec = rec
	w.state.logs.update(rec.Facts.Containers)
	// restoreLinks only logs a symlink that it cannot create.
	w.state.restoreLinks()
	if !rec.Sandbox {
		return nil
	}
	// Open does not contact the shim. The next step finds out whether it is alive, so a slow shim costs its pod nothing,
	// not even a part of the grace period.
	w.box.shim = client.Open(w.state.runDir, w.state.log)
	w.box.unobserved = true
	if err := w.box.shim.MoveOut(oci.OldShimGroup(w.m.cfg.CgroupRoot, w.state.uid)); err != nil {
		w.state.log.Warn("failed to move the shim to its own cgroup; the shim counts against the pod's limits until the pod is replaced", "error", err)
	}
	w.box.prepared = rec.Facts.SandboxReady // do not write the files again, because containers may have changed them
	w.state.log.Info("recovered the pod after an agent restart")
	return nil
}

// hasFinalStatus reports whether the API shows that the pod has ended and that none of its containers is running.
func hasFinalStatus(pod *corev1.Pod) bool {
	if pod == nil || !podrules.HasEnded(pod) {
		return false
	}
	containers := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	isRunning := func(c corev1.ContainerStatus) bool { return c.State.Running != nil }
	return len(containers) > 0 && !slices.ContainsFunc(containers, isRunning)
}

// begin creates the record of a pod that has none, after removing the containers and mounts that are left of the pod. Its
// emptyDir volumes on the disk stay until the pod terminates, as they do after a reboot.
func (w *worker) begin(ctx context.Context, pod *corev1.Pod, gone bool) error {
	left, _ := client.Recorded(w.state.runDir) // an error only costs the Event below
	if slices.ContainsFunc(left, func(s protocol.ContainerStatus) bool { return s.Status == protocol.Running }) {
		w.state.event("", corev1.EventTypeWarning, "Killing", "Killing all containers: the node has lost its record of the pod")
	}
	if err := client.Cleanup(ctx, w.state.runDir); err != nil {
		return err
	}
	if !gone && hasUserNamespace(pod) { // the files belong to the lost range of user IDs
		if err := w.terminator.removeKeptFiles(); err != nil {
			return err
		}
	}
	w.m.users.keep(0, w.state.uid) // none of its processes is left
	if gone {
		pod = &corev1.Pod{}
		pod.UID = w.state.uid
	}
	rec := newRecord(pod, w.m.cfg.NodeIPs.Strings())
	if gone || pod.DeletionTimestamp != nil || podrules.HasEnded(pod) {
		w.state.skipStatus = true
		rec.Stage = terminating // nothing is running, so the pod is released immediately
	}
	if err := w.terminator.releaseSandboxFiles(ctx); err != nil {
		return err
	}
	if !w.state.skipStatus {
		if err := rec.write(w.state.dataDir, record.Write); err != nil {
			return w.box.failed(err)
		}
		failpoint.Here(failpoint.PodRecorded)
	}
	w.state.rec = rec
	return nil
}

// publish hands the pod's current status to the writer.
func (w *worker) publish() {
	pod, gone := w.state.desired()
	if pod == nil || gone || w.state.rec == nil || w.state.skipStatus || w.state.cameBack(pod) {
		return
	}
	if w.box.unobserved && w.state.rec.Stage == syncing {
		return // after a power cut, the record still says that the containers are running and ready
	}
	w.state.logs.update(w.state.rec.Facts.Containers)
	podStatus := w.starter.withResources(pod, status.Of(pod, &w.state.rec.Facts))
	w.writer.set(pod, w.state.withDeviceHealth(pod, podStatus))
}
