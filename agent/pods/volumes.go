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
	"github.com/holt-project/holt/internal/contract/problem"
)

// unsupported says what a pod asks for that this node cannot do, or nothing.
func unsupported(pod *corev1.Pod) string {
	for i := range pod.Spec.Volumes {
		if why := volume.Unsupported(&pod.Spec.Volumes[i]); why != "" {
			return fmt.Sprintf("volume %q: %s", pod.Spec.Volumes[i].Name, why)
		}
	}
	return ""
}

// readOnlyVolume tells whether a volume is never written by containers.
func readOnlyVolume(pod *corev1.Pod, name string) bool {
	v := findVolume(pod, name)
	return v != nil && volume.ReadOnly(v)
}

// blockDevices are the container's volumeDevices.
func blockDevices(pod *corev1.Pod, c *corev1.Container, places map[string]string) (nodes []oci.DeviceNode, err error) {
	for _, d := range c.VolumeDevices {
		// Of a folder, the container would get every device that the pod has made there.
		if !volume.IsDevice(places[d.Name]) {
			return nil, fmt.Errorf("volume %q is in volumeDevices, but its claim does not have volumeMode Block", d.Name)
		}
		node := oci.DeviceNode{HostPath: places[d.Name], Path: d.DevicePath}
		if readOnlyVolume(pod, d.Name) {
			node.Permissions = "r"
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// volumeKeeper makes a pod's volumes, and keeps them up to date.
type volumeKeeper struct {
	state *podState
	cfg   *Config
	set   *volume.Set
	// places are the volumes by name; nil until they were made by this agent.
	places map[string]string
	// next is when they are looked at again, and shown the pod that they were last made for.
	next  time.Time
	shown *corev1.Pod
	// refresh is the revision that the manager asks for. refreshing is the revision of the last attempt, and refreshed that of
	// the last attempt without an error. Any goroutine may read refreshed.
	refresh    *atomic.Uint64
	refreshing uint64
	refreshed  atomic.Uint64
}

// keptVolumes is the result of keep.
type keptVolumes struct {
	ready bool          // no container may start before
	wait  time.Duration // until keep must be called again
	err   error
}

// keep makes the volumes if they are not there, or brings them up to date when it is time or the pod has changed.
func (k *volumeKeeper) keep(ctx context.Context, pod *corev1.Pod) keptVolumes {
	if wanted := k.refresh.Load(); wanted != k.refreshing {
		k.refreshing = wanted
		k.next = time.Now()
		k.set.ForgetTokens()
	}
	if k.places == nil || !sameFields(k.shown, pod) || !k.next.IsZero() && !time.Now().Before(k.next) {
		switch err := k.make(ctx, pod); {
		case errors.Is(err, errMounting):
			return keptVolumes{wait: forever}
		case errors.Is(err, csi.ErrAttachLimit):
			k.state.rec.Facts.Failure = &status.Failure{Reason: "VolumeAttachmentLimitExceeded", Message: "Pod was rejected: " + err.Error()}
			return keptVolumes{}
		case err != nil:
			return keptVolumes{err: err}
		}
	}
	if k.next.IsZero() {
		return keptVolumes{ready: true, wait: forever}
	}
	return keptVolumes{ready: true, wait: max(time.Until(k.next), 0)}
}

// errMounting means that the set wakes the worker when a volume is mounted, or has failed.
var errMounting = errors.New("a volume is being mounted")

// make fails only while there is a volume without files: an API that is away must not keep a container that had all of
// them from being restarted. (A tmpfs is lost with the machine's power.)
func (k *volumeKeeper) make(ctx context.Context, pod *corev1.Pod) error {
	update := k.set.Make
	if k.places != nil && sameFields(k.shown, pod) && k.refreshed.Load() == k.refreshing {
		update = k.set.Refresh
	}
	made, err := update(ctx, pod, k.fields(pod))
	switch {
	case made.Pending && (err == nil || k.state.rec.Volumes && !made.Empty):
		return errMounting
	case err == nil && !k.state.rec.Volumes:
		k.state.rec.Volumes = true
		if err := k.state.save(); err != nil {
			return err
		}
	case err != nil && (!k.state.rec.Volumes || made.Empty):
		message := "Unable to attach or mount volumes: " + err.Error()
		k.state.problemEvent("volumes", corev1.EventTypeWarning, "FailedMount", message, problem.Of(err))
		return err
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		k.state.log.Warn("volumes stay as they were", "error", err)
		made.Next = time.Now().Add(k.cfg.Timing.RetryMax)
	}
	if err == nil {
		k.refreshed.Store(k.refreshing)
	}
	k.places = made.Places
	k.next = made.Next
	k.shown = pod
	return nil
}

// sameFields reports whether the downward API says the same of both pods.
func sameFields(a, b *corev1.Pod) bool {
	return a.Generation == b.Generation && maps.Equal(a.Labels, b.Labels) && maps.Equal(a.Annotations, b.Annotations)
}

// fields is the downward API of the pod.
func (k *volumeKeeper) fields(pod *corev1.Pod) volume.Fields {
	at := oci.Surroundings{HostIPs: k.state.rec.Facts.HostIPs(), PodIPs: k.state.rec.Facts.PodIPs(), Allocatable: k.cfg.Allocatable}
	return func(item *corev1.DownwardAPIVolumeFile) (string, error) { return oci.FileField(pod, item, at) }
}
