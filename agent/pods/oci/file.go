package oci

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// FileField returns the content of one file of a downward API volume.
func FileField(pod *corev1.Pod, item *corev1.DownwardAPIVolumeFile, at Surroundings) (string, error) {
	switch {
	case item.FieldRef != nil:
		return Field(pod, item.FieldRef.FieldPath, at)
	case item.ResourceFieldRef != nil:
		c := findContainer(pod, item.ResourceFieldRef.ContainerName)
		if c == nil {
			return "", fmt.Errorf("container %q is not in the pod", item.ResourceFieldRef.ContainerName)
		}
		return resourceField(pod, c, item.ResourceFieldRef, at)
	}
	return "", errors.New("one of fieldRef and resourceFieldRef is required")
}
