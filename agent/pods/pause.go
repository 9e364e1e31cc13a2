package pods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/podrules"
)

var (
	// ErrCannotPause means that a pod's shim is from an older release, or that the node has no cgroup freezer.
	ErrCannotPause = errors.New("cannot be paused")
	// ErrPauseTooLong means that the limit of a pause has expired.
	ErrPauseTooLong = errors.New("the pods would have been paused for longer than the limit")
)

// errWorkDone is the cause with which a pause ends normally.
var errWorkDone = errors.New("the work that needed the pause is done")

// Writers returns the pods that this node is starting, running or stopping, and that can write to a PVC. They are sorted by
// name. Pods that have finished and pods that mount the PVC only read-only are left out.
//
// If the agent has restarted and has not seen the spec of a pod that is still running, that pod counts as a writer of every
// PVC in its namespace, and has only its name and UID.
func (m *Manager) Writers(namespace, claim string) []*corev1.Pod {
	known := m.desired()
	mayStart := map[types.UID]bool{}
	for uid, pod := range known {
		mayStart[uid] = pod.DeletionTimestamp == nil && !podrules.HasEnded(pod)
	}
	m.mu.Lock()
	for uid, w := range m.workers {
		if pod, _ := w.state.desired(); pod != nil && known[uid] == nil {
			known[uid] = pod
		}
	}
	m.mu.Unlock()

	writers := m.unknownPods(namespace, known)
	for uid, pod := range known {
		if pod.Namespace != namespace || !slices.Contains(podrules.VolumeClaims(pod), claim) {
			continue
		}
		_, hasSandbox, err := client.RecordedPod(podDir(m.cfg.RunDir, uid))
		mayRun := mayStart[uid] || hasSandbox || err != nil
		if mayRun && (mountsWritable(pod, claim) || m.pauses.mayChangeOwners(uid, claim)) {
			writers = append(writers, pod)
		}
	}
	slices.SortFunc(writers, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	return writers
}

// unknownPods returns the pods of a namespace that have a sandbox, but are not in known.
func (m *Manager) unknownPods(namespace string, known map[types.UID]*corev1.Pod) (unknown []*corev1.Pod) {
	entries, _ := os.ReadDir(filepath.Join(m.cfg.RunDir, "pods")) // missing until the first call of Run
	for _, entry := range entries {
		uid := types.UID(entry.Name())
		if known[uid] != nil {
			continue
		}
		if pod, found, _ := client.RecordedPod(podDir(m.cfg.RunDir, uid)); found && pod.Namespace == namespace {
			unknown = append(unknown, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: pod.Name, UID: uid}})
		}
	}
	return unknown
}

// mountsWritable reports whether any container of the pod gets write access to a PVC.
func mountsWritable(pod *corev1.Pod, claim string) bool {
	isWritable := func(volumeName string) bool {
		v := findVolume(pod, volumeName)
		if v == nil || volume.ReadOnly(v) {
			return false
		}
		name, _ := volume.ClaimName(pod, v)
		return name == claim
	}
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	for i := range pod.Spec.EphemeralContainers {
		containers = append(containers, *ephemeral(&pod.Spec.EphemeralContainers[i]))
	}
	for _, c := range containers {
		hasMount := slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return !m.ReadOnly && isWritable(m.Name) })
		hasDevice := slices.ContainsFunc(c.VolumeDevices, func(d corev1.VolumeDevice) bool { return isWritable(d.Name) })
		if hasMount || hasDevice {
			return true
		}
	}
	return false
}

// CheckPause returns an error if WhilePaused could not pause the pods at the moment. It freezes nothing.
func (m *Manager) CheckPause(ctx context.Context, pods []*corev1.Pod) error {
	_, err := m.podsToFreeze(ctx, pods)
	return err
}

// podsToFreeze selects the pods that have processes, and fails unless all of their shims can pause them.
func (m *Manager) podsToFreeze(ctx context.Context, pods []*corev1.Pod) (running []*corev1.Pod, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timing.Call)
	defer cancel()
	for _, pod := range pods {
		dir := podDir(m.cfg.RunDir, pod.UID)
		hasProcesses, err := client.HasProcesses(dir)
		if err != nil {
			return nil, fmt.Errorf("list the processes of pod %s/%s: %w", pod.Namespace, pod.Name, err)
		}
		if !hasProcesses {
			continue
		}
		state, err := client.Open(dir, m.log).State(ctx)
		if err != nil {
			return nil, fmt.Errorf("pod %s/%s has processes, but its shim does not respond; try again in a moment: %w", pod.Namespace, pod.Name, err)
		}
		if !state.CanPause {
			return nil, fmt.Errorf("pod %s/%s %w, because an older release of Holt started it or the node has no cgroup freezer; "+
				"restart the pod by deleting it, and try again", pod.Namespace, pod.Name, ErrCannotPause)
		}
		running = append(running, pod)
	}
	return running, nil
}

// WhilePaused freezes all the pods, calls f, and thaws them. The context of f is canceled when the limit expires or the
// pause of any pod breaks, and the pods then continue without waiting for f. WhilePaused returns nil only if f has returned
// nil and every pod was frozen for the whole of f. pause is how long the pods stood still. The limit is at most a minute.
//
// A pod without a running container has nothing to freeze, but starts no container until f has returned. If all pods are
// like that, the limit and pause count from the moment that one of them has to wait. With no pods there is no limit.
//
// Before it freezes anything, WhilePaused waits for other pauses of the same pods, for containers that are being started,
// and for the changes that fsGroup makes to a volume.
func (m *Manager) WhilePaused(ctx context.Context, pods []*corev1.Pod, limit time.Duration,
	f func(context.Context) error) (pause time.Duration, err error) {
	if len(pods) == 0 {
		return 0, f(ctx)
	}
	if limit <= 0 || limit > protocol.MaxPause {
		return 0, fmt.Errorf("the limit of a pause must be positive and at most %s, but it is %s", protocol.MaxPause, limit)
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	p := &podPause{m: m, pods: pods, limit: limit, end: end, startDelayed: make(chan struct{}, 1)}
	if err := m.pauses.reserve(ctx, p); err != nil {
		return 0, err
	}
	if err := p.freeze(ctx); err != nil {
		end(err)
	}

	var resumeErr error
	var resuming sync.WaitGroup
	resuming.Go(func() {
		p.awaitEnd(ctx)
		pause, resumeErr = p.resume(context.WithoutCancel(ctx))
	})
	if ctx.Err() == nil {
		err = f(ctx)
	}
	end(errWorkDone)
	resuming.Wait()
	switch cause := context.Cause(ctx); {
	case cause == errPauseBroken && resumeErr != nil:
		return pause, resumeErr
	case cause != errWorkDone:
		return pause, cause
	case err != nil:
		return pause, err
	}
	return pause, resumeErr
}

// errPauseBroken is the cause with which a pause ends if a shim has thawed its pod. Resuming that pod gives the reason.
var errPauseBroken = errors.New("a pod has resumed too early")

// podPause is one call of WhilePaused.
type podPause struct {
	m     *Manager
	pods  []*corev1.Pod
	limit time.Duration
	end   context.CancelCauseFunc
	// startDelayed holds one signal that a container is waiting to be started.
	startDelayed chan struct{}

	began  time.Time   // zero until a pod is affected
	expiry *time.Timer // nil until then
	frozen []frozenPod
}

// frozenPod is the pause of one pod. pause is nil if the pod could not be frozen.
type frozenPod struct {
	pod   *corev1.Pod
	pause *client.Pause
}

func (p *podPause) startClock() {
	if p.expiry == nil {
		p.began = time.Now()
		p.expiry = time.AfterFunc(p.limit, func() { p.end(p.tooLong()) })
	}
}

func (p *podPause) noteDelayedStart() {
	select {
	case p.startDelayed <- struct{}{}:
	default:
	}
}

func (p *podPause) tooLong() error { return fmt.Errorf("%w of %s", ErrPauseTooLong, p.limit) }

// freeze freezes the pods that have processes. The caller must call resume, even after an error.
func (p *podPause) freeze(ctx context.Context) error {
	if err := p.m.pauses.awaitQuiet(ctx, p.pods); err != nil {
		return err
	}
	running, err := p.m.podsToFreeze(ctx, p.pods)
	if err != nil || len(running) == 0 {
		return err
	}
	p.m.pauses.markFrozen(running)
	p.startClock()
	p.frozen = make([]frozenPod, len(running))
	var all sync.WaitGroup
	for i, pod := range running {
		all.Go(func() {
			pause, err := client.Open(podDir(p.m.cfg.RunDir, pod.UID), p.m.log).Pause(ctx, p.limit)
			p.frozen[i] = frozenPod{pod, pause}
			if err != nil {
				p.end(p.explain(pod, err))
				return
			}
			go func() { // exits at the latest in resume
				<-pause.Done()
				p.end(errPauseBroken)
			}()
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// awaitEnd waits until ctx is canceled. If no pod is frozen, it starts the clock when the first container has to wait.
func (p *podPause) awaitEnd(ctx context.Context) {
	select {
	case <-p.startDelayed:
		p.startClock()
		<-ctx.Done()
	case <-ctx.Done():
	}
}

// resume thaws the pods, and lets their workers and probes continue. It fails unless every pod was frozen until now.
func (p *podPause) resume(ctx context.Context) (pause time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.m.cfg.Timing.Call)
	defer cancel()
	errs := make([]error, len(p.frozen))
	var all sync.WaitGroup
	for i, frozen := range p.frozen {
		if frozen.pause == nil {
			continue
		}
		all.Go(func() {
			if err := frozen.pause.Resume(ctx); err != nil {
				errs[i] = p.explain(frozen.pod, err)
			}
		})
	}
	all.Wait()
	if p.expiry != nil {
		p.expiry.Stop()
		pause = time.Since(p.began)
	}

	p.m.pauses.release(p)
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	for _, pod := range p.pods {
		if w := p.m.workers[pod.UID]; w != nil {
			w.state.wakeUp()
		}
	}
	return pause, errors.Join(errs...)
}

// explain converts a shim's error to an error of WhilePaused.
func (p *podPause) explain(pod *corev1.Pod, err error) error {
	if coded, ok := errors.AsType[*protocol.Error](err); ok && coded.Code == protocol.CodeExpired {
		return p.tooLong()
	}
	return fmt.Errorf("pod %s/%s could not be kept paused: %w", pod.Namespace, pod.Name, err)
}
