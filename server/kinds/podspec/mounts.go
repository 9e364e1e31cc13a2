package podspec

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// mounts checks what a container mounts against the volumes of its pod.
func (s *containerScope) mounts(c *corev1.Container, at *field.Path) field.ErrorList {
	var errs field.ErrorList
	paths := sets.New[string]()
	devices := sets.New[string]()
	seen := sets.New[string]()
	for _, d := range c.VolumeDevices {
		devices.Insert(d.Name)
	}
	for i, m := range c.VolumeMounts {
		here := at.Child("volumeMounts").Index(i)
		if m.Name == "" {
			errs = append(errs, field.Required(here.Child("name"), ""))
		} else if _, found := s.volumes[m.Name]; !found {
			errs = append(errs, field.NotFound(here.Child("name"), m.Name))
		}
		if m.MountPath == "" {
			errs = append(errs, field.Required(here.Child("mountPath"), ""))
		}
		if paths.Has(m.MountPath) {
			errs = append(errs, field.Invalid(here.Child("mountPath"), m.MountPath, "must be unique"))
		}
		paths.Insert(m.MountPath)
		errs = append(errs, validateSubPath(m, here)...)
		errs = append(errs, validatePropagation(m, c, here)...)
		errs = append(errs, validateRecursive(m, here.Child("recursiveReadOnly"))...)
		if devices.Has(m.Name) {
			errs = append(errs, field.Invalid(here.Child("name"), m.Name, "must not already exist in volumeDevices"))
		}
	}
	if !s.hostUsers && len(c.VolumeDevices) > 0 {
		errs = append(errs, field.Forbidden(at.Child("volumeDevices"), "when `hostUsers` is false"))
	}
	for i, d := range c.VolumeDevices {
		here := at.Child("volumeDevices").Index(i)
		if source, found := s.volumes[d.Name]; !found {
			errs = append(errs, field.NotFound(here.Child("name"), d.Name))
		} else if source.PersistentVolumeClaim == nil && source.Ephemeral == nil {
			errs = append(errs, field.Invalid(here.Child("name"), d.Name,
				"can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"))
		}
		if seen.Has(d.Name) {
			errs = append(errs, field.Invalid(here.Child("name"), d.Name, "must be unique"))
		}
		seen.Insert(d.Name)
		errs = append(errs, ForbidBacksteps(d.DevicePath, here.Child("devicePath"))...)
		if d.DevicePath == "" {
			errs = append(errs, field.Required(here.Child("devicePath"), ""))
		}
		if paths.Has(d.DevicePath) {
			errs = append(errs, field.Invalid(here.Child("devicePath"), d.DevicePath, "must be unique"))
		}
		paths.Insert(d.DevicePath)
	}
	return errs
}

func validateSubPath(m corev1.VolumeMount, at *field.Path) field.ErrorList {
	var errs field.ErrorList
	if m.SubPath != "" {
		errs = append(errs, validateLocal(m.SubPath, at.Child("subPath"))...)
	}
	if m.SubPathExpr != "" {
		if m.SubPath != "" {
			errs = append(errs, field.Invalid(at.Child("subPathExpr"), m.SubPathExpr, "subPathExpr and subPath are mutually exclusive"))
		}
		errs = append(errs, validateLocal(m.SubPathExpr, at.Child("subPathExpr"))...)
	}
	return errs
}

func validatePropagation(m corev1.VolumeMount, c *corev1.Container, at *field.Path) field.ErrorList {
	if m.MountPropagation == nil {
		return nil
	}
	here := at.Child("mountPropagation")
	errs := oneOf(here, *m.MountPropagation,
		corev1.MountPropagationBidirectional, corev1.MountPropagationHostToContainer, corev1.MountPropagationNone)
	privileged := c.SecurityContext != nil && c.SecurityContext.Privileged != nil && *c.SecurityContext.Privileged
	if *m.MountPropagation == corev1.MountPropagationBidirectional && !privileged {
		errs = append(errs, field.Forbidden(here,
			fmt.Sprintf("%s mount propagation is available only to privileged containers", *m.MountPropagation)))
	}
	return errs
}

// validateRecursive rejects recursiveReadOnly on a mount that is writable, or that could gain writable mounts through
// propagation.
func validateRecursive(m corev1.VolumeMount, at *field.Path) field.ErrorList {
	mode := ptr.Deref(m.RecursiveReadOnly, corev1.RecursiveReadOnlyDisabled)
	if mode != corev1.RecursiveReadOnlyEnabled && mode != corev1.RecursiveReadOnlyIfPossible {
		return oneOf(at, mode, corev1.RecursiveReadOnlyDisabled, corev1.RecursiveReadOnlyEnabled, corev1.RecursiveReadOnlyIfPossible)
	}
	var errs field.ErrorList
	if !m.ReadOnly {
		errs = append(errs, field.Forbidden(at, "may only be specified when readOnly is true"))
	}
	if ptr.Deref(m.MountPropagation, corev1.MountPropagationNone) != corev1.MountPropagationNone {
		errs = append(errs, field.Forbidden(at, "may only be specified when mountPropagation is None or not specified"))
	}
	return errs
}
