package pods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// quietTimeout is how long a pause waits for the agent's own work on a pod. It is longer than the backoff of a mount,
	// because a failed mount counts as in progress until it is retried.
	quietTimeout = time.Minute
	// quietPollInterval is how often a pause checks whether that work has finished.
	quietPollInterval = 10 * time.Millisecond
)

// errPaused means that a container cannot be started now. The worker is woken when the pause ends.
var errPaused = errors.New("the pod is paused")

// pauseTable coordinates pauses with the work that the agent does for pods. It is keyed by UID and not part of the workers,
// because a pod may get its worker in the middle of a pause. Its lock is never held during a system call.
type pauseTable struct {
	mu       sync.Mutex
	reserved map[types.UID]*podPause     // the pods that may not start containers or mount volumes
	frozen   map[types.UID]bool          // those of them that are frozen
	starting map[types.UID]bool          // the pods whose worker is creating a subPath or starting a container
	mounts   map[podClaim]ownerChange    // the latest attempt to mount each PVC of a pod that has an fsGroup
	checks   map[*runningCheck]types.UID // the probes that are running
	released chan struct{}               // closed and replaced when a pause ends
}

type podClaim struct {
	pod   types.UID
	claim string
}

// ownerChange is an attempt to mount a volume, during which the agent applies the pod's fsGroup to the files.
type ownerChange struct {
	canceled func() error // the Err method of the attempt's context
	entry    string       // a link that is created when the volume has been mounted
}

func (c ownerChange) inProgress() bool {
	_, err := os.Lstat(c.entry)
	return err != nil && c.canceled() == nil
}

type runningCheck struct{ overlapsPause bool }

func newPauseTable() *pauseTable {
	return &pauseTable{
		reserved: map[types.UID]*podPause{},
		frozen:   map[types.UID]bool{},
		starting: map[types.UID]bool{},
		mounts:   map[podClaim]ownerChange{},
		checks:   map[*runningCheck]types.UID{},
		released: make(chan struct{}),
	}
}

func (t *pauseTable) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

// await calls try under the lock, and again after each pause, until it returns true.
func (t *pauseTable) await(ctx context.Context, try func() bool) error {
	for {
		t.mu.Lock()
		succeeded := try()
		released := t.released
		t.mu.Unlock()
		if succeeded {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// reserve waits until none of the pods is in another pause. It takes all pods at once, so two pauses cannot deadlock.
func (t *pauseTable) reserve(ctx context.Context, p *podPause) error {
	return t.await(ctx, func() bool {
		if slices.ContainsFunc(p.pods, func(pod *corev1.Pod) bool { return t.reserved[pod.UID] != nil }) {
			return false
		}
		for _, pod := range p.pods {
			t.reserved[pod.UID] = p
		}
		return true
	})
}

func (t *pauseTable) release(p *podPause) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, pod := range p.pods {
		delete(t.reserved, pod.UID)
		delete(t.frozen, pod.UID)
	}
	close(t.released)
	t.released = make(chan struct{})
}

// awaitQuiet waits for the work that began before the pods were reserved.
func (t *pauseTable) awaitQuiet(ctx context.Context, pods []*corev1.Pod) error {
	deadline := time.Now().Add(quietTimeout)
	for _, pod := range pods {
		for t.isBusy(pod) {
			if time.Now().After(deadline) {
				return fmt.Errorf("pod %s/%s is still mounting a volume or starting a container; try again when it is running", pod.Namespace, pod.Name)
			}
			if !sleep.For(ctx, quietPollInterval) {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

func (t *pauseTable) isBusy(pod *corev1.Pod) (busy bool) {
	t.locked(func() { busy = t.starting[pod.UID] })
	return busy || slices.ContainsFunc(podrules.VolumeClaims(pod), func(claim string) bool { return t.mayChangeOwners(pod.UID, claim) })
}

// mayChangeOwners reports whether the agent may be applying a pod's fsGroup to a PVC.
func (t *pauseTable) mayChangeOwners(uid types.UID, claim string) bool {
	t.mu.Lock()
	change, found := t.mounts[podClaim{uid, claim}]
	t.mu.Unlock()
	return found && change.inProgress()
}

// markFrozen makes the pods' probes rest. Call it before freezing the pods, or a probe could fail in between.
func (t *pauseTable) markFrozen(pods []*corev1.Pod) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, pod := range pods {
		t.frozen[pod.UID] = true
	}
	for check, uid := range t.checks {
		if t.frozen[uid] {
			check.overlapsPause = true
		}
	}
}

// interrupt ends the pause of a pod that must terminate, because its preStop hooks could not run otherwise.
func (t *pauseTable) interrupt(uid types.UID, why string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.frozen[uid] {
		return
	}
	p := t.reserved[uid]
	i := slices.IndexFunc(p.pods, func(pod *corev1.Pod) bool { return pod.UID == uid })
	p.end(p.explain(p.pods[i], fmt.Errorf("it is terminating (%s)", why)))
}

// beginStart returns errPaused if the pod is in a pause. Otherwise the next pause waits until done is called.
func (t *pauseTable) beginStart(uid types.UID) (done func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.reserved[uid]; p != nil {
		p.noteDelayedStart()
		return nil, errPaused
	}
	t.starting[uid] = true
	return func() { t.locked(func() { delete(t.starting, uid) }) }, nil
}

// delaysStart reports whether beginStart would fail.
func (t *pauseTable) delaysStart(uid types.UID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.reserved[uid]
	if p != nil {
		p.noteDelayedStart()
	}
	return p != nil
}

func (t *pauseTable) isFrozen(uid types.UID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.frozen[uid]
}

// checkOutsidePauses runs a probe while its pod is not frozen. If a pause begins in the meantime, it discards the result, and
// runs the probe again after the pause.
func (t *pauseTable) checkOutsidePauses(ctx context.Context, uid types.UID, run func() (probe.Outcome, error)) (probe.Outcome, error) {
	for {
		check := &runningCheck{}
		err := t.await(ctx, func() bool {
			if t.frozen[uid] {
				return false
			}
			t.checks[check] = uid
			return true
		})
		if err != nil {
			return probe.Outcome{}, err
		}
		outcome, err := run()
		t.locked(func() { delete(t.checks, check) })
		if !check.overlapsPause {
			return outcome, err
		}
	}
}

// pauseAwareSource is the source of one pod's volumes. Each attempt to mount a PVC begins with a call of Volume, so this is
// where it can be kept out of a pause.
type pauseAwareSource struct {
	volume.Source
	pauses *pauseTable
	dir    string // of the pod's volume.Set
}

// Volume implements volume.Source. For a pod with an fsGroup, it waits for the end of a pause, and makes later pauses wait
// for the mount.
func (s pauseAwareSource) Volume(ctx context.Context, pod *corev1.Pod, v *corev1.Volume) (*corev1.PersistentVolume, error) {
	hasFSGroup := pod.Spec.SecurityContext != nil && pod.Spec.SecurityContext.FSGroup != nil
	if !hasFSGroup {
		return s.Source.Volume(ctx, pod, v)
	}
	claim, _ := volume.ClaimName(pod, v)
	key := podClaim{pod.UID, claim}
	t := s.pauses
	forget := func() { t.locked(func() { delete(t.mounts, key) }) }
	forget() // the previous attempt is over, and a pause may be waiting for it
	err := t.await(ctx, func() bool {
		if t.reserved[pod.UID] != nil {
			return false
		}
		t.mounts[key] = ownerChange{canceled: ctx.Err, entry: filepath.Join(s.dir, v.Name)}
		return true
	})
	if err != nil {
		return nil, err
	}
	pv, err := s.Source.Volume(ctx, pod, v)
	if err != nil || !isStoredByHolt(pv) {
		forget()
	}
	return pv, err
}

// isStoredByHolt reports whether a volume is a local directory or a disk image. Pods are not paused for other volumes, whose
// server or driver may hang.
func isStoredByHolt(pv *corev1.PersistentVolume) bool {
	return pv.Spec.Local != nil || (pv.Spec.CSI != nil && pv.Spec.CSI.Driver == copies.Driver)
}

// forget drops what is known about a pod whose worker has exited.
func (t *pauseTable) forget(uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.mounts {
		if key.pod == uid {
			delete(t.mounts, key)
		}
	}
}
