package pods

import (
	"context"
	"path/filepath"
	"time"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/volume"
)

// imageVolumes mounts the container's image volumes. Each is mounted once for the whole pod, and does not change until the
// pod is recreated. It returns how long the container has to wait for a pull, just as it would for its own image. A failed
// mount becomes the container's waiting state, and only a cancellation is returned as an error.
func (s *starter) imageVolumes(ctx context.Context, pod *corev1.Pod, c *corev1.Container, f *status.Container) (time.Duration, error) {
	for _, m := range c.VolumeMounts {
		v := findVolume(pod, m.Name)
		if v == nil || !volume.OfImage(v) {
			continue
		}
		// All of a pod's images are mounted below one directory and released together. Container names cannot contain a
		// dot, so this name cannot collide with one.
		name := "volume." + v.Name
		dir := s.state.containerDir(name)
		place := filepath.Join(dir, "rootfs")
		// If the check fails, as it does before the directory exists, the volume is mounted from scratch.
		if mounted, err := mountinfo.Mounted(place); err == nil && mounted {
			s.volumes.places[v.Name] = place
			continue
		}
		// img is nil while the pull is running, and after it has failed. A failure is described in waiting.
		img, waiting, wait := s.puller.need(ctx, pod, &corev1.Container{Name: name, Image: v.Image.Reference, ImagePullPolicy: v.Image.PullPolicy})
		if img == nil {
			if waiting != nil {
				f.Waiting = waiting
			}
			return wait, nil
		}
		// The directory survives a reboot, and the reference may point to another image by now, so release it first.
		err := s.m.parts.Mounter.Unmount(dir)
		if err == nil {
			_, err = s.m.parts.Mounter.Mount(ctx, *img, dir, s.box.owners()...)
		}
		s.puller.used(name)
		if err != nil {
			return s.postpone(c, f, "CreateContainerError", err)
		}
		s.volumes.places[v.Name] = place
	}
	return 0, nil
}

func findVolume(pod *corev1.Pod, name string) *corev1.Volume {
	for i := range pod.Spec.Volumes {
		if v := &pod.Spec.Volumes[i]; v.Name == name {
			return v
		}
	}
	return nil
}

func isImageVolume(pod *corev1.Pod, name string) bool {
	v := findVolume(pod, name)
	return v != nil && volume.OfImage(v)
}
