package pods

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/volume"
)

// unsupported says what a pod asks for that this node cannot do, or nothing.
func unsupported(pod *corev1.Pod) string {
	for i := range pod.Spec.Volumes {
		if why := volume.Unsupported(&pod.Spec.Volumes[i]); why != "" {
			return fmt.Sprintf("volume %q: %s", pod.Spec.Volumes[i].Name, why)
		}
	}
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			if len(list[i].VolumeDevices) > 0 {
				return fmt.Sprintf("container %q: volumeDevices are not supported on this node", list[i].Name)
			}
		}
	}
	return ""
}

// readOnlyVolume tells whether a volume is never written by containers.
func readOnlyVolume(pod *corev1.Pod, name string) bool {
	v := findVolume(pod, name)
	return v != nil && volume.ReadOnly(v)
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

// keep makes the volumes if they are not there, or brings them up to date when it is time or the pod has changed. It says
// when it must be called again.
func (k *volumeKeeper) keep(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	if wanted := k.refresh.Load(); wanted != k.refreshing {
		k.refreshing, k.next = wanted, time.Now()
		k.set.ForgetTokens()
	}
	if k.places == nil || !sameFields(k.shown, pod) || !k.next.IsZero() && !time.Now().Before(k.next) {
		if err := k.make(ctx, pod); err != nil {
			return 0, err
		}
	}
	if k.next.IsZero() {
		return forever, nil
	}
	return max(time.Until(k.next), 0), nil
}

// make fails only while there is a volume without files: an API that is away must not keep a container that had all of
// them from being restarted. (A tmpfs is lost with the machine's power.)
func (k *volumeKeeper) make(ctx context.Context, pod *corev1.Pod) error {
	made, err := k.set.Make(ctx, pod, k.fields(pod))
	switch {
	case err == nil && !k.state.rec.Volumes:
		k.state.rec.Volumes = true
		if err := k.state.save(); err != nil {
			return err
		}
	case err != nil && (!k.state.rec.Volumes || made.Empty):
		k.state.event("volumes", corev1.EventTypeWarning, "FailedMount", err.Error())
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
	k.places, k.next, k.shown = made.Places, made.Next, pod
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
