package pods

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/agent/volume/csi"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// unsupported describes a feature that the pod needs and this node lacks. It returns "" if there is none.
func unsupported(pod *corev1.Pod) string {
	for i := range pod.Spec.Volumes {
		if why := volume.Unsupported(&pod.Spec.Volumes[i]); why != "" {
			return fmt.Sprintf("volume %q: %s", pod.Spec.Volumes[i].Name, why)
		}
	}
	return ""
}

// readOnlyVolume reports whether a volume is never written by containers.
func readOnlyVolume(pod *corev1.Pod, name string) bool {
	v := findVolume(pod, name)
	return v != nil && volume.ReadOnly(v)
}

// blockDevices are the container's volumeDevices.
func blockDevices(pod *corev1.Pod, c *corev1.Container, places map[string]string) (nodes []oci.DeviceNode, err error) {
	for _, d := range c.VolumeDevices {
		// If the volume were a directory, the container would get every device node that the pod has created in it.
		if !volume.IsDevice(places[d.Name]) {
			return nil, fmt.Errorf("volume %q is in volumeDevices, but its PVC does not have volumeMode Block", d.Name)
		}
		node := oci.DeviceNode{HostPath: places[d.Name], Path: d.DevicePath}
		if readOnlyVolume(pod, d.Name) {
			node.Permissions = "r"
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// annotatedDevices are the devices of the node that the pod's annotation gives a container. The annotation is checked here too,
// because an older server may have stored the pod.
func annotatedDevices(pod *corev1.Pod, c *corev1.Container, places map[string]string) (nodes []oci.DeviceNode, err error) {
	if !isAppContainer(pod, c.Name) {
		return nil, nil
	}
	devices, err := composepod.Devices(pod.Annotations[composepod.DevicesAnnotation], &pod.Spec)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", composepod.DevicesAnnotation, err)
	}
	for _, d := range devices {
		nodes = append(nodes, oci.DeviceNode{HostPath: places[d.Volume], Path: d.Path, Permissions: d.Permissions})
	}
	return nodes, nil
}

// volumeKeeper sets up a pod's volumes, and keeps them up to date.
type volumeKeeper struct {
	state *podState
	cfg   *Config
	set   *volume.Set
	// places maps volume names to paths on the node. It is nil until this agent has set up the volumes.
	places map[string]string
	// next is when the volumes are due for a refresh. lastPod is the version of the pod that they were last updated for.
	next    time.Time
	lastPod *corev1.Pod
	// readyFor is the pod whose volumes the worker's latest step has found ready, or nil.
	readyFor *corev1.Pod
	// refresh is the revision that the manager asks for. refreshing is the revision of the last attempt, and refreshed that of
	// the last attempt without an error. Any goroutine may read refreshed.
	refresh    *atomic.Uint64
	refreshing uint64
	refreshed  atomic.Uint64
}

// keptVolumes is the result of keep.
type keptVolumes struct {
	ready bool          // containers may start
	wait  time.Duration // until keep must be called again, if the volumes are not ready
	err   error
}

// keep sets up the volumes if necessary, and updates them when a refresh is due or the pod has changed. A failure is
// returned in the err field of the result, except that reaching the attach limit fails the pod for good. While a mount is
// pending (errMounting), the result is not ready and has no error.
func (k *volumeKeeper) keep(ctx context.Context, pod *corev1.Pod) keptVolumes {
	if wanted := k.refresh.Load(); wanted != k.refreshing {
		k.refreshing = wanted
		k.next = time.Now()
		k.set.ForgetTokens()
	}
	refreshDue := !k.next.IsZero() && !time.Now().Before(k.next)
	if k.places == nil || !sameFields(k.lastPod, pod) || refreshDue {
		err := k.setUp(ctx, pod)
		switch {
		case errors.Is(err, errMounting):
			return keptVolumes{wait: forever}
		case errors.Is(err, csi.ErrAttachLimit):
			k.state.rec.Facts.Failure = &status.Failure{Reason: "VolumeAttachmentLimitExceeded", Message: "Pod was rejected: " + err.Error()}
			return keptVolumes{}
		case err != nil:
			return keptVolumes{err: err}
		}
	}
	k.readyFor = pod
	return keptVolumes{ready: true}
}

// refreshTimer yields when ready volumes are due for a refresh. It is nil if there is nothing to refresh.
func (k *volumeKeeper) refreshTimer() <-chan time.Time {
	if k.readyFor == nil || k.next.IsZero() {
		return nil
	}
	return time.After(time.Until(k.next))
}

// errMounting means that a mount is in progress. The volume set wakes the worker when it has succeeded or failed.
var errMounting = errors.New("a volume is being mounted")

// setUp creates or updates the volumes. After a failed update it keeps the old files and tries again later, because an
// unreachable API must not keep a container from restarting. It fails only if a volume has no files yet, the record cannot
// be saved, or ctx has ended, and returns errMounting while a mount is pending. A tmpfs is empty again after a reboot.
func (k *volumeKeeper) setUp(ctx context.Context, pod *corev1.Pod) error {
	update := k.set.Make
	if k.places != nil && sameFields(k.lastPod, pod) && k.refreshed.Load() == k.refreshing {
		update = k.set.Refresh
	}
	// made is valid even with an error, and shows whether a volume is still empty or pending.
	made, err := update(ctx, pod, k.fields(pod))
	haveOldFiles := k.state.rec.Volumes && !made.Empty
	switch {
	case made.Pending && (err == nil || haveOldFiles):
		return errMounting
	case err == nil && !k.state.rec.Volumes:
		k.state.rec.Volumes = true
		if err := k.state.save(); err != nil {
			return err
		}
	case err != nil && !haveOldFiles:
		message := "Unable to attach or mount volumes: " + err.Error()
		k.state.problemEvent("volumes", corev1.EventTypeWarning, "FailedMount", message, problem.Of(err))
		return err
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		k.state.log.Warn("failed to update the pod's volumes; keeping their old contents", "error", err)
		made.Next = time.Now().Add(k.cfg.Timing.RetryMax)
	}
	if err == nil {
		k.refreshed.Store(k.refreshing)
	}
	k.places = made.Places
	k.next = made.Next
	k.lastPod = pod
	return nil
}

// sameFields reports whether the downward API gives the same values for both pods.
func sameFields(a, b *corev1.Pod) bool {
	return a.Generation == b.Generation && maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
}

// fields returns a function that resolves the pod's downward API files.
func (k *volumeKeeper) fields(pod *corev1.Pod) volume.Fields {
	at := oci.Surroundings{HostIPs: k.state.rec.Facts.HostIPs(), PodIPs: k.state.rec.Facts.PodIPs(), Allocatable: k.cfg.Allocatable}
	return func(item *corev1.DownwardAPIVolumeFile) (string, error) { return oci.FileField(pod, item, at) }
}
