package podspec

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// The annotations that came before the fields seccompProfile and appArmorProfile.
const (
	podSeccomp       = "seccomp.security.alpha.kubernetes.io/pod"
	containerSeccomp = "container.seccomp.security.alpha.kubernetes.io/"
	// ContainerAppArmor is followed by the container's name.
	ContainerAppArmor = "container.apparmor.security.beta.kubernetes.io/"
)

// The values of these annotations.
const (
	runtimeDefault = "runtime/default"
	dockerDefault  = "docker/default"
	unconfined     = "unconfined"
	localhost      = "localhost/"
)

// runtimeAnnotations decide which command the agent runs in a pod, as which user, and with which files, limits and devices.
// A user who could change them in a running pod would not need the right to pods/exec.
var runtimeAnnotations = []string{
	volumebackup.CommandAnnotation, volumebackup.ContainerAnnotation, volumebackup.CommandVolumesAnnotation,
	composepod.UserAnnotation, composepod.FillAnnotation, composepod.ImageVolumesAnnotation, composepod.SecretArgumentsAnnotation,
	composepod.KeepFilesAnnotation, composepod.SeedAnnotation, composepod.UlimitsAnnotation, composepod.PidsLimitAnnotation,
	composepod.DevicesAnnotation,
}

// ValidateAnnotations checks the annotations that have a meaning on a pod or a template.
func ValidateAnnotations(annotations map[string]string, spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	errs := validateLimitsAndDevices(annotations, spec, path)
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		at := path.Key(key)
		value := annotations[key]
		profile, local := strings.CutPrefix(value, localhost)
		known := local || value == runtimeDefault || value == unconfined
		switch container, appArmor := strings.CutPrefix(key, ContainerAppArmor); {
		case key == corev1.PodDeletionCost && !validCost(value):
			errs = append(errs, field.Invalid(at, value, "must be a 32bit integer"))
		case appArmor:
			isEphemeral := slices.ContainsFunc(spec.EphemeralContainers, func(c corev1.EphemeralContainer) bool { return c.Name == container })
			if !hasContainer(spec, container) && !isEphemeral {
				errs = append(errs, field.Invalid(at, container, "container not found"))
			}
			if !known && value != "" {
				errs = append(errs, field.Invalid(at, value, "invalid AppArmor profile name: "+strconv.Quote(value)))
			}
		case key != podSeccomp && !strings.HasPrefix(key, containerSeccomp):
		case local:
			errs = append(errs, validateLocal(profile, at)...)
		case !known && value != dockerDefault:
			errs = append(errs, field.Invalid(at, value, "must be a valid seccomp profile"))
		}
	}
	return errs
}

func validateLimitsAndDevices(annotations map[string]string, spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	check := func(key string, err error) {
		if err != nil {
			errs = append(errs, field.Invalid(path.Key(key), annotations[key], err.Error()))
		}
	}
	_, err := composepod.Ulimits(annotations[composepod.UlimitsAnnotation])
	check(composepod.UlimitsAnnotation, err)
	_, err = composepod.PidsLimit(annotations[composepod.PidsLimitAnnotation])
	check(composepod.PidsLimitAnnotation, err)
	_, err = composepod.Devices(annotations[composepod.DevicesAnnotation], spec)
	check(composepod.DevicesAnnotation, err)
	return errs
}

// validCost allows neither a plus sign nor a leading zero.
func validCost(text string) bool {
	if _, err := strconv.ParseInt(text, 10, 32); err != nil {
		return false
	}
	return text == "0" || (text[0] != '0' && text[0] != '+')
}

// ValidateProfiles checks that the fields for seccomp and AppArmor agree with the annotations, if both are set.
func ValidateProfiles(annotations map[string]string, spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	if len(annotations) == 0 {
		return nil
	}
	var errs field.ErrorList
	agree := func(key, what, kind string, profile *string, at *field.Path) {
		value, annotated := annotations[key]
		name, local := strings.CutPrefix(value, localhost)
		switch {
		case !annotated:
		case kind == "Localhost" && !local, kind == "Unconfined" && value != unconfined,
			kind == "RuntimeDefault" && value != runtimeDefault && value != dockerDefault:
			errs = append(errs, field.Forbidden(at.Child("type"), what+" type in annotation and field must match"))
		case kind == "Localhost" && name != ptr.Deref(profile, ""):
			errs = append(errs, field.Forbidden(at.Child("localhostProfile"), what+" profile in annotation and field must match"))
		}
	}
	shared := ptr.Deref(spec.SecurityContext, corev1.PodSecurityContext{})
	if p := shared.SeccompProfile; p != nil {
		agree(podSeccomp, "seccomp", string(p.Type), p.LocalhostProfile, path.Child("securityContext", "seccompProfile"))
	}
	EachContainer(spec, path, func(c *corev1.Container, at *field.Path) {
		own := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
		if p := own.SeccompProfile; p != nil {
			agree(containerSeccomp+c.Name, "seccomp", string(p.Type), p.LocalhostProfile, at.Child("securityContext", "seccompProfile"))
		}
		if p := cmp.Or(own.AppArmorProfile, shared.AppArmorProfile); p != nil {
			agree(ContainerAppArmor+c.Name, "apparmor", string(p.Type), p.LocalhostProfile, at.Child("securityContext", "appArmorProfile"))
		}
	})
	return errs
}

// ValidateAnnotationsUpdate rejects adding, changing or removing the mirror annotation, the AppArmor annotations and the
// runtimeAnnotations of a pod. They decide what a node may read, how it confines the pod and what it runs there, and admission
// checks them only in a new pod.
func ValidateAnnotationsUpdate(annotations, old map[string]string, path *field.Path) field.ErrorList {
	errs := validateMirrorUpdate(annotations, old, path.Key(corev1.MirrorPodAnnotationKey))
	for key, was := range old {
		if value, kept := annotations[key]; strings.HasPrefix(key, ContainerAppArmor) && (!kept || value != was) {
			errs = append(errs, field.Forbidden(path.Key(key), "may not remove or update AppArmor annotations"))
		}
	}
	for key := range annotations {
		if _, had := old[key]; !had && strings.HasPrefix(key, ContainerAppArmor) {
			errs = append(errs, field.Forbidden(path.Key(key), "may not add AppArmor annotations"))
		}
	}
	for _, key := range runtimeAnnotations {
		value, isSet := annotations[key]
		oldValue, wasSet := old[key]
		if isSet != wasSet || value != oldValue {
			errs = append(errs, field.Forbidden(path.Key(key),
				"may not be added, changed or removed in an existing pod; change it in the workload's pod template, or create the pod again"))
		}
	}
	return errs
}

func validateMirrorUpdate(annotations, old map[string]string, path *field.Path) field.ErrorList {
	value, isMirror := annotations[corev1.MirrorPodAnnotationKey]
	oldValue, wasMirror := old[corev1.MirrorPodAnnotationKey]
	switch {
	case isMirror && !wasMirror:
		return field.ErrorList{field.Forbidden(path, "may not add mirror pod annotation")}
	case wasMirror && (!isMirror || value != oldValue):
		return field.ErrorList{field.Forbidden(path, "may not remove or update mirror pod annotation")}
	}
	return nil
}

// ApplyAppArmor copies the AppArmor annotations of a new pod to the containers that have no profile. It returns the keys
// of these annotations. It skips runtime/default, because most nodes lack that profile and would not start the pod.
func ApplyAppArmor(pod *corev1.Pod) (keys []string) {
	podHasProfile := pod.Spec.SecurityContext != nil && pod.Spec.SecurityContext.AppArmorProfile != nil
	if len(pod.Annotations) == 0 || podHasProfile {
		return nil
	}
	EachContainer(&pod.Spec, nil, func(c *corev1.Container, _ *field.Path) {
		key := ContainerAppArmor + c.Name
		profile := &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeUnconfined}
		if name, local := strings.CutPrefix(pod.Annotations[key], localhost); local && name != "" && name == strings.TrimSpace(name) {
			profile = &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeLocalhost, LocalhostProfile: &name}
		} else if pod.Annotations[key] != unconfined {
			return
		}
		if c.SecurityContext == nil {
			c.SecurityContext = &corev1.SecurityContext{}
		}
		if c.SecurityContext.AppArmorProfile == nil {
			c.SecurityContext.AppArmorProfile = profile
			keys = append(keys, key)
		}
	})
	return keys
}
