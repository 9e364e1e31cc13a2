package deploy

import (
	"context"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/cli/apply"
)

// warnOfUnkeptVolumes warns about each VOLUME of a built image that has no mount. Docker Compose keeps the data in such a
// directory when it replaces a container, but in a pod each new container starts without it.
func (r *run) warnOfUnkeptVolumes(context.Context) error {
	for _, u := range r.objects() {
		for _, c := range typed[corev1.PodSpec](podSpec(u)).Containers {
			b := r.buildUsedAs(c.Image)
			if b == nil || b.image == nil {
				continue
			}
			for _, dir := range unmounted(b.image.Volumes(), c.VolumeMounts) {
				r.say("Warning: the image of %s declares the volume %q, whose data is lost whenever its container restarts. "+
					"To keep it, mount a named volume there.", apply.Name(u), dir)
			}
		}
	}
	return nil
}

// unmounted returns the directories that have no mount of their own, and are not inside one either.
func unmounted(dirs []string, mounts []corev1.VolumeMount) []string {
	var rest []string
	for _, dir := range dirs {
		covers := func(m corev1.VolumeMount) bool {
			return strings.HasPrefix(path.Join("/", dir)+"/", path.Clean(m.MountPath)+"/")
		}
		if !slices.ContainsFunc(mounts, covers) {
			rest = append(rest, dir)
		}
	}
	return rest
}
