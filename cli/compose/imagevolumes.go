package compose

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/yamlfile"
)

// transientDirs hold nothing that is worth pinning a service to a node.
var transientDirs = []string{"/dev", "/proc", "/sys", "/run", "/tmp", "/var/run", "/var/tmp"}

// IsTransient reports whether a VOLUME at this path is not worth keeping.
func IsTransient(dir string) bool {
	return dir == "/" || slices.ContainsFunc(transientDirs, func(transient string) bool { return isAtOrBelow(dir, transient) })
}

// keepFiles has a container keep its own files when it restarts, as in Docker. A Job's container never restarts in its pod.
func (s *service) keepFiles() {
	restarts := s.w.kind == deployment || s.w.kind == daemonSet
	if restarts && !s.t.cluster.LacksRules {
		s.w.template.Annotations[composepod.KeepFilesAnnotation] = "true"
	}
}

// imageVolumes keeps the data in each VOLUME of the image that has no mount, as Docker Compose does.
func (s *service) imageVolumes() {
	wanted, ok := yamlfile.Bool(cmp.Or(s.settings["image_volumes"], "true"))
	if !ok {
		s.at(extension, "image_volumes").reject("the value is not valid: use true or false")
	}
	if s.w.kind == job {
		return
	}
	if !wanted {
		s.w.annotations[DiscardsAnnotation] = "true"
		return
	}
	isReplicated := s.w.kind == daemonSet || s.mayHaveSeveralPods()
	// These may hold data, so they keep their PVCs even if a newer image has a VOLUME around them.
	withData := slices.DeleteFunc(s.volumesWithClaims(), s.hasMountAt)
	for _, dir := range s.declaredVolumes() {
		subject := dir + " of " + s.Name
		switch {
		case s.isHiddenByFiles(dir):
			s.noteAbout(risky, subject, "an image's VOLUME inside a directory of mounted files gets no PVC, so it cannot keep data: %s; "+
				"if the program writes there, mount a named volume at that path")
		case s.hasOnlyImageFilesAt(dir): // anonymousVolume has said that changes are lost
			s.w.annotations[DiscardsAnnotation] = "true"
		case s.hasMountAt(dir) && !slices.Contains(withData, dir):
		case isReplicated:
			s.w.annotations[DiscardsAnnotation] = "true"
			s.noteAbout(risky, subject, "replicas cannot each keep their image's VOLUME, so its data is lost whenever a pod is replaced, as in an update: %s; "+
				"mount a named volume there, or set "+extension+": {image_volumes: false} to accept that")
		default:
			s.mountOwnClaim(s.key, types.ServiceVolumeConfig{Target: dir}, s.imageSource()+dir)
			s.listLastMountIn(composepod.ImageVolumesAnnotation)
			s.hasImageVolumes = true
			s.noteAbout(risky, subject, "an image's VOLUME is kept in a PVC, which pins its service to one node and ends its rolling updates: %s; "+
				"if that data may be lost, set "+extension+": {image_volumes: false}")
		}
	}
}

func (s *service) imageSource() string { return imageSourcePrefix + s.w.name + ":" }

// declaredVolumes lists the image's volumes, parents first. It includes those that already have a PVC, so that the service keeps
// its data if the image cannot be read, or no longer declares them.
func (s *service) declaredVolumes() []string {
	dirs := slices.Concat(s.t.options.images[s.Name].Volumes, s.volumesWithClaims())
	dirs = slices.DeleteFunc(dirs, IsTransient)
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// volumesWithClaims lists the VOLUMEs for which an earlier deploy has created a PVC.
func (s *service) volumesWithClaims() (dirs []string) {
	for _, source := range s.t.storage.Sources {
		if dir, isOwn := strings.CutPrefix(source, s.imageSource()); isOwn {
			dirs = append(dirs, path.Join("/", dir))
		}
	}
	return dirs
}

// isHiddenByFiles reports whether the closest mount around a directory is a copy of the project's files.
func (s *service) isHiddenByFiles(dir string) bool {
	closest := s.closestMount(dir)
	return closest != dir && slices.Contains(s.copiedTargets, closest)
}

// hasOnlyImageFilesAt reports whether the closest mount around a directory is an anonymous volume that got no PVC.
func (s *service) hasOnlyImageFilesAt(dir string) bool {
	return slices.Contains(s.unmountedTargets, s.closestMount(dir))
}

// closestMount returns the longest target in the file that is at or above a directory, or "".
func (s *service) closestMount(dir string) (closest string) {
	consider := func(target string) {
		target = path.Clean(target)
		if isAtOrBelow(dir, target) && len(target) > len(closest) {
			closest = target
		}
	}
	for _, v := range s.Volumes {
		consider(v.Target)
	}
	for _, m := range s.container.VolumeMounts {
		if !m.ReadOnly { // a copied directory can consist of several mounts
			consider(m.MountPath)
		}
	}
	return closest
}

// hasMountAt reports whether the file already decides what the service sees in a directory.
func (s *service) hasMountAt(dir string) bool {
	return slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return isAtOrBelow(dir, path.Clean(v.Target)) }) ||
		slices.ContainsFunc(s.container.VolumeMounts, func(m corev1.VolumeMount) bool { return isAtOrBelow(dir, path.Clean(m.MountPath)) })
}

func isAtOrBelow(inner, outer string) bool { return inner == outer || isBelow(inner, outer) }
