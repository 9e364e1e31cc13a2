package compose

import (
	"cmp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

const claimKind = "PersistentVolumeClaim"

// The values of SourceAnnotation. That of an image's VOLUME continues with "SERVICE:PATH".
const (
	volumeSource      = "volume"
	directorySource   = "directory"
	imageSourcePrefix = "image:"
)

// claim is a PVC of the project.
type claim struct {
	name string
	// origin describes it in messages, and source is the value of SourceAnnotation.
	origin, source string
	settings       map[string]string // of x-holt
	seed           string            // the value of SeedAnnotation, if any
}

// isUnmarked reports whether a PVC exists without SourceAnnotation. That of a volume stays so and is never filled, so that an
// upgrade of Holt does not change the pods that mount it.
func (t *translation) isUnmarked(name string) bool {
	source, exists := t.storage.Sources[name]
	return exists && source == ""
}

// wasDirectory reports whether an existing PVC has taken the place of the directory that it is named after.
func (s *service) wasDirectory(name string) bool {
	if !s.t.isUnmarked(name) {
		return s.t.storage.Sources[name] == directorySource
	}
	for key, config := range s.t.in.Volumes {
		if label(key) == name || label(config.Name) == name {
			return false
		}
	}
	// v0.3.0 stopped mounting the PVC once the directory had files. Bringing it back would take those files away.
	mounted, isDeployed := s.t.storage.Mounted[s.w.name]
	return !isDeployed || slices.Contains(mounted, name)
}

// addClaim adds a PersistentVolumeClaim. An invalid size makes Load fail, but the claim is still added so that its name is
// checked for conflicts.
func (t *translation) addClaim(at key, c claim) {
	size, err := resource.ParseQuantity(cmp.Or(c.settings["size"], "1Gi"))
	if err != nil || size.AsApproximateFloat64() < 1e6 {
		at.at(extension, "size").reject("the size is not valid: use a value such as 500Mi or 10Gi")
	}
	object := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: unlessZero(c.settings["class"]),
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: size}},
	}}
	if !t.isUnmarked(c.name) || c.source != volumeSource {
		object.Annotations = map[string]string{SourceAnnotation: c.source}
	}
	if c.seed != "" {
		object.Annotations[SeedAnnotation] = c.seed
	}
	t.add(at, c.origin, named(object, "v1", claimKind, c.name))
}

func (s *service) mountClaim(at key, name string, v types.ServiceVolumeConfig) {
	s.claims = append(s.claims, name)
	s.mount(at, corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}},
		corev1.VolumeMount{MountPath: v.Target, ReadOnly: v.ReadOnly, SubPath: valueOf(v.Volume).Subpath})
}
