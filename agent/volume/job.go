package volume

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/sleep"
)

// mountBackoff sets the delay before a failed mount is retried.
var mountBackoff = backoff.Policy{First: 100 * time.Millisecond, Max: 20 * time.Second}

// errPending is the state of a job before its first attempt has ended.
var errPending = errors.New("the volume is being mounted")

// LockedError means that a backup, a restore or a transfer keeps a pod from mounting a volume for now.
type LockedError struct {
	Message string
	// Unlocked is closed when that may be over. The mount is then retried at once, and its backoff starts again.
	Unlocked <-chan struct{}
}

func (e LockedError) Error() string { return e.Message }

// job mounts one volume that depends on a server, a driver or a device. It runs beside the pod's worker, which stays
// responsive.
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	result atomic.Pointer[jobResult]
}

type jobResult struct {
	place string
	err   error
}

// mountFunc mounts a volume, and must be safe to repeat. It returns soon after ctx is canceled.
type mountFunc func(context.Context, request) (place string, err error)

// inJob makes a setUpFunc that starts the volume's job, and then only reports the job's state.
func inJob(mount mountFunc) setUpFunc {
	return func(ctx context.Context, r request) (string, time.Time, error) {
		siblings := sameSource(r.pod, r.volume)
		isUsed := func(v *corev1.Volume) bool {
			asMount, asDevice := uses(r.pod, v)
			return asMount || asDevice
		}
		if !slices.ContainsFunc(siblings, isUsed) {
			return "", time.Time{}, nil // as in Kubernetes, no container waits for it
		}
		key := siblings[0].Name
		j := r.set.jobs[key]
		if j == nil || j.cancelled() {
			j = &job{done: make(chan struct{})}
			j.result.Store(&jobResult{err: errPending})
			// If the check fails, the volume counts as not intact, and the job mounts it again.
			if place := Place(r.set.dir, key); intact(place) {
				j.result.Store(&jobResult{place: place})
			}
			ctx, j.cancel = context.WithCancel(ctx)
			r.set.jobs[key] = j
			go j.run(ctx, r, mount)
		}
		// The error is errPending until the first attempt has finished, and after that the error of the latest attempt.
		result := j.result.Load()
		return result.place, time.Time{}, result.err
	}
}

// cancelled reports whether the job was stopped before it had a final result.
func (j *job) cancelled() bool {
	select {
	case <-j.done:
		err := j.result.Load().err
		return err != nil && !errors.Is(err, csi.ErrAttachLimit)
	default:
		return false
	}
}

// run mounts the volume, and retries with a backoff until it succeeds or ctx is canceled. It stores the result of each
// attempt in j.result, where inJob reads it. Only csi.ErrAttachLimit is final, because the pod is then rejected.
func (j *job) run(ctx context.Context, r request, mount mountFunc) {
	defer close(j.done)
	retry := mountRetry{delay: mountBackoff.First}
	for j.result.Load().err != nil {
		began := time.Now()
		place, err := mountAndLink(ctx, r, mount)
		if ctx.Err() != nil {
			return
		}
		r.set.node.Observe(r.kind.pluginAt(place), began, err)
		j.result.Store(&jobResult{place, err})
		r.set.wake()
		if errors.Is(err, csi.ErrAttachLimit) {
			return
		}
		if err != nil && !retry.await(ctx, err) {
			return
		}
	}
	if place := j.result.Load().place; CSIName(place) != "" && !r.set.isSized(place) {
		refreshCSI(ctx, r)
	}
}

// mountRetry is the backoff of one job.
type mountRetry struct {
	delay time.Duration
	// unlocked is from the previous failure, if that was a LockedError.
	unlocked <-chan struct{}
}

// await waits after a failed mount. A change of a disk image or the end of a lock shortens the delay. It returns false when
// ctx is canceled.
func (r *mountRetry) await(ctx context.Context, failure error) bool {
	// One early attempt would not be enough, because the leader releases a restored claim shortly after the lock has ended.
	select {
	case <-r.unlocked:
		r.delay = mountBackoff.First
	default:
	}
	wake := sized.RetrySignal(failure)
	locked, isLocked := errors.AsType[LockedError](failure)
	r.unlocked = locked.Unlocked
	if isLocked {
		wake = locked.Unlocked
	}
	rest := r.delay - mountBackoff.First
	r.delay = mountBackoff.Next(r.delay)
	return sleep.For(ctx, mountBackoff.First) && sleep.OrWake(ctx, rest, wake)
}

// mountAndLink mounts the volume and then creates its entries. Because the entries come last, an entry that leads to a
// mount proves that the volume is fully set up. If it fails, any mount stays for the next attempt, and the place is
// returned if it is known.
func mountAndLink(ctx context.Context, r request, mount mountFunc) (string, error) {
	siblings := sameSource(r.pod, r.volume)
	if err := os.Remove(filepath.Join(r.set.dir, siblings[0].Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	place, err := mount(ctx, r)
	if err != nil {
		return place, err
	}
	for _, v := range slices.Backward(siblings) {
		if err := link(filepath.Join(r.set.dir, v.Name), place); err != nil {
			return place, err
		}
	}
	return place, nil
}

// intact reports whether a volume that the previous agent set up is still there. After a reboot it is not.
func intact(place string) bool {
	if !IsDevice(place) {
		return mounts.At(place)
	}
	device, err := os.Readlink(place)
	return err == nil && (CSIName(place) == "" || mounts.At(device))
}

// sameSource lists the volumes of the pod that have the same claim as v. They share one mount.
func sameSource(pod *corev1.Pod, v *corev1.Volume) (siblings []*corev1.Volume) {
	claim, _ := ClaimName(pod, v)
	for i := range pod.Spec.Volumes {
		other := &pod.Spec.Volumes[i]
		otherClaim, _ := ClaimName(pod, other)
		sameClaim := claim != "" && otherClaim == claim
		if other.Name == v.Name || sameClaim {
			siblings = append(siblings, other)
		}
	}
	return siblings
}

// uses reports whether a container has the volume among its volumeMounts, and whether among its volumeDevices.
func uses(pod *corev1.Pod, v *corev1.Volume) (asMount, asDevice bool) {
	look := func(volumeMounts []corev1.VolumeMount, devices []corev1.VolumeDevice) {
		asMount = asMount || slices.ContainsFunc(volumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name })
		asDevice = asDevice || slices.ContainsFunc(devices, func(d corev1.VolumeDevice) bool { return d.Name == v.Name })
	}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			look(list[i].VolumeMounts, list[i].VolumeDevices)
		}
	}
	for i := range pod.Spec.EphemeralContainers {
		look(pod.Spec.EphemeralContainers[i].VolumeMounts, pod.Spec.EphemeralContainers[i].VolumeDevices)
	}
	return asMount, asDevice
}
