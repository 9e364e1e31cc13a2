package kinds

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// podStatus returns the status subresource. A write of the status cannot change the pod's ownerReferences, or the
// annotations that an update of the pod cannot change either.
func podStatus(gvk schema.GroupVersionKind, newBody func() fsm.Value) Subresource {
	sub := statusSubresource(gvk, newBody, takePodStatus)
	sub.Meta = func(obj fsm.Value, body metav1.Object) {
		pod := obj.(*corev1.Pod)
		old := *pod
		copyMeta(pod, body)
		pod.OwnerReferences = old.OwnerReferences
		fence.KeepUnfenced(pod, &old)
	}
	sub.Validate = func(obj, old fsm.Value) field.ErrorList {
		return podspec.ValidateAnnotationsUpdate(obj.GetAnnotations(), old.GetAnnotations(), field.NewPath("metadata", "annotations"))
	}
	return sub
}

// takePodStatus applies and validates a status update. It keeps the QoS class, which depends only on the spec.
func takePodStatus(p, body *corev1.Pod) field.ErrorList {
	path := field.NewPath("status")
	errs := oneOf(path.Child("phase"), body.Status.Phase, corev1.PodPending, corev1.PodRunning,
		corev1.PodSucceeded, corev1.PodFailed, corev1.PodUnknown, "")
	for i, before := range p.Status.ContainerStatuses {
		errs = append(errs, validateRestart(before, body.Status.ContainerStatuses, &p.Spec,
			path.Child("containerStatuses").Index(i))...)
	}
	old := p.Status
	p.Status = body.Status
	if p.Status.ResourceClaimStatuses == nil { // an old client omits these fields
		p.Status.ResourceClaimStatuses = old.ResourceClaimStatuses
	}
	setDefault(&p.Status.ExtendedResourceClaimStatus, old.ExtendedResourceClaimStatus)
	p.Status.QOSClass = old.QOSClass
	setDefault(&p.Status.QOSClass, podrules.ComputeQOS(&p.Spec))
	setDefault(&p.Status.Phase, corev1.PodPending)
	setDefault(&p.Status.ObservedGeneration, old.ObservedGeneration)
	syncPodIPs(&p.Status)
	errs = append(errs, newErrors(podspec.ValidateDeviceStatus(&p.Spec, &p.Status, path),
		func() field.ErrorList { return podspec.ValidateDeviceStatus(&p.Spec, &old, path) })...)
	return append(errs, validatePodStatus(&p.Status, path)...)
}

// syncPodIPs derives podIP and podIPs from each other. If they disagree podIP wins, because old clients know only podIP.
func syncPodIPs(s *corev1.PodStatus) {
	switch {
	case s.PodIP == "" && len(s.PodIPs) > 0:
		s.PodIP = s.PodIPs[0].IP
	case s.PodIP != "" && (len(s.PodIPs) == 0 || s.PodIPs[0].IP != s.PodIP):
		s.PodIPs = []corev1.PodIP{{IP: s.PodIP}}
	}
}

func validatePodStatus(s *corev1.PodStatus, path *field.Path) field.ErrorList {
	errs := apivalidation.ValidateNonnegativeField(s.ObservedGeneration, path.Child("observedGeneration"))
	for i, c := range s.Conditions {
		at := path.Child("conditions").Index(i)
		errs = append(errs, invalid(at.Child("type"), c.Type, validation.IsQualifiedName(string(c.Type)))...)
		errs = append(errs, apivalidation.ValidateNonnegativeField(c.ObservedGeneration, at.Child("observedGeneration"))...)
	}
	if name := s.NominatedNodeName; name != "" {
		errs = append(errs, invalid(path.Child("nominatedNodeName"), name, validation.IsDNS1123Subdomain(name))...)
	}
	if len(s.HostIPs) > 0 && s.HostIPs[0].IP != s.HostIP {
		errs = append(errs, field.Invalid(path.Child("hostIPs").Index(0).Child("ip"), s.HostIPs[0].IP, "must be equal to `hostIP`"))
	}
	errs = append(errs, validateIPs(s.HostIPs, path.Child("hostIPs"))...)
	return append(errs, validateIPs(s.PodIPs, path.Child("podIPs"))...)
}

// validateIPs allows one address of each family.
func validateIPs[T corev1.PodIP | corev1.HostIP](list []T, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	var families []bool
	for i, item := range list {
		text := corev1.PodIP(item).IP
		errs = append(errs, validation.IsValidIPForLegacyField(path.Index(i), text, true, nil)...)
		// A malformed address has just been reported, and counts toward no family.
		if ip, err := netip.ParseAddr(text); err == nil {
			families = append(families, ip.Is4())
		}
	}
	repeatsFamily := len(families) == 2 && families[0] == families[1]
	if len(families) > 2 || repeatsFamily {
		errs = append(errs, field.Invalid(path, list, "may specify no more than one IP for each IP family"))
	}
	return errs
}

// validateRestart rejects a status in which a terminated container runs again although its restart policy does not allow
// that.
func validateRestart(before corev1.ContainerStatus, statuses []corev1.ContainerStatus, spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	terminated := before.State.Terminated
	if terminated == nil || containerMayRestart(spec, before.Name, terminated.ExitCode) {
		return nil
	}
	for _, status := range statuses {
		if status.Name == before.Name && status.State.Terminated == nil {
			return field.ErrorList{field.Forbidden(path.Child("state"), "may not be transitioned to non-terminated state")}
		}
	}
	return nil
}
