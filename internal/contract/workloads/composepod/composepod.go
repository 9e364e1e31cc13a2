package composepod

import (
	"slices"
	"strings"
)

const (
	// FillAnnotation lists the names of PVC volumes, separated by commas. If such a volume is empty, it gets the files and the owner of
	// the image's directory at its mount path.
	FillAnnotation = "holt.dev/fill-volumes"
	// ImageVolumesAnnotation lists, in the same way, the volumes that stand in for a VOLUME of the image. They are mounted first,
	// because a symlink in the image can lead one of the user's own mounts to the same directory.
	ImageVolumesAnnotation = "holt.dev/image-volumes"
	// UserAnnotation replaces the image's USER, so it may use the names in the image's /etc/passwd and /etc/group.
	UserAnnotation = "holt.dev/user"
	// MayFinishAnnotation marks a service that may be a task. If its container exits with 0 by itself, it is not restarted.
	MayFinishAnnotation = "holt.dev/may-finish"
)

// Fills reports whether the annotations ask for the volume to be filled.
func Fills(annotations map[string]string, volume string) bool {
	return lists(annotations[FillAnnotation], volume)
}

// IsImageVolume reports whether the volume stands in for a VOLUME of the image.
func IsImageVolume(annotations map[string]string, volume string) bool {
	return lists(annotations[ImageVolumesAnnotation], volume)
}

func lists(list, volume string) bool { return slices.Contains(strings.Split(list, ","), volume) }

// MayFinish reports whether the annotations have MayFinishAnnotation.
func MayFinish(annotations map[string]string) bool { return annotations[MayFinishAnnotation] == "true" }
