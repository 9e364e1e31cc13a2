package kinds

import (
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// ByNode is the index of pods by the name of their node. The empty name finds the unbound pods.
const ByNode = "node"

func pod() *Kind {
	gvk := corev1.SchemeGroupVersion.WithKind("Pod")
	newBody := func() fsm.Value { return &corev1.Pod{} }
	return &Kind{
		GVK:      gvk,
		Resource: "pods", Singular: "pod", ShortNames: []string{"po"}, Categories: []string{"all"},
		Namespaced: true,
		New:        newBody,
		NewList:    func() runtime.Object { return &corev1.PodList{} },
		Default:    func(obj fsm.Value) { podrules.DefaultPod(&obj.(*corev1.Pod).Spec) },
		Prepare: specified[*corev1.Pod]{
			spec:  func(p *corev1.Pod) any { return &p.Spec },
			start: startPod,
			keep: func(p, old *corev1.Pod) {
				p.Status = old.Status
				fence.KeepUnfenced(p, old)
			},
		}.prepare,
		Warnings:       warn(warnings.Pod),
		Validate:       validatePod,
		ValidateCreate: validateNewPod,
		ValidateUpdate: validatePodUpdate,
		GracePeriod:    podGrace,
		Subresources: map[string]Subresource{
			"status":              podStatus(gvk, newBody),
			"binding":             binding(),
			"ephemeralcontainers": statusAlone(gvk, newBody, takeEphemeral),
			"resize":              statusAlone(gvk, newBody, takeResize),
			"eviction": {
				GVK: policyv1.SchemeGroupVersion.WithKind("Eviction"),
				New: func() runtime.Object { return &policyv1.Eviction{} }, Evicts: true,
			},
			"log": {
				GVK: gvk, New: func() runtime.Object { return newBody() }, Connect: []string{"get"},
				Options: func() runtime.Object { return &corev1.PodLogOptions{} },
			},
			"exec":        connection[corev1.PodExecOptions]("PodExecOptions"),
			"attach":      connection[corev1.PodAttachOptions]("PodAttachOptions"),
			"portforward": connection[corev1.PodPortForwardOptions]("PodPortForwardOptions"),
			"proxy":       proxied[corev1.PodProxyOptions]("PodProxyOptions"),
		},
		Fields: podFields,
		Indexes: map[string]fsm.IndexFunc{ByNode: func(obj fsm.Value) []string {
			return []string{obj.(*corev1.Pod).Spec.NodeName}
		}},
		Columns: podColumns(),
		Row:     podRow,
	}
}

func validateNewPod(obj fsm.Value) field.ErrorList {
	p := obj.(*corev1.Pod)
	var errs field.ErrorList
	if len(p.Spec.EphemeralContainers) > 0 {
		errs = append(errs, field.Forbidden(field.NewPath("spec", "ephemeralContainers"), "cannot be set on create"))
	}
	for i := range p.Spec.Volumes {
		v := &p.Spec.Volumes[i]
		if v.Ephemeral == nil {
			continue
		}
		claim := p.Name + "-" + v.Name
		for _, message := range apivalidation.NameIsDNSSubdomain(claim, false) {
			errs = append(errs, field.Invalid(field.NewPath("spec", "volumes").Index(i).Child("name"), v.Name,
				fmt.Sprintf("PVC name %q: %s", claim, message)))
		}
	}
	return errs
}

func validatePodUpdate(obj, stored fsm.Value) field.ErrorList {
	p, old, path := obj.(*corev1.Pod), stored.(*corev1.Pod), field.NewPath("spec")
	errs := podspec.ValidateUpdate(&p.Spec, &old.Spec, path)
	if old.Spec.NodeName != "" && fence.Fenced(p) && fence.Dead(p) < fence.Dead(old) {
		errs = append(errs, field.Forbidden(path.Child("tolerations"), "a fenced pod cannot tolerate an unreachable node for less time, "+
			"because a node that is cut off would not learn of that. Change the StatefulSet's template. If the machine is off, "+
			"taint its Node with "+corev1.TaintNodeOutOfService+":NoExecute"))
	}
	return errs
}

func startPod(p *corev1.Pod) {
	p.Status = corev1.PodStatus{Phase: corev1.PodPending, QOSClass: podrules.ComputeQOS(&p.Spec)}
}

func validatePod(obj fsm.Value) field.ErrorList {
	p, path := obj.(*corev1.Pod), field.NewPath("spec")
	errs := podspec.Validate(&p.Spec, path)
	if _, mirror := p.Annotations[corev1.MirrorPodAnnotationKey]; mirror && p.Spec.NodeName == "" {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "annotations").Key(corev1.MirrorPodAnnotationKey),
			"must set spec.nodeName if mirror pod annotation is set"))
	}
	return errs
}

// podGrace is zero for a pod that no node runs, or that has ended: there is nothing to wait for. A pod that must not run
// twice gets a second at least, so its object stays until its node confirms the end.
func podGrace(obj fsm.Value) (int64, bool) {
	p := obj.(*corev1.Pod)
	if p.Spec.NodeName == "" || podrules.HasEnded(p) {
		return 0, false
	}
	if p.Spec.TerminationGracePeriodSeconds == nil {
		return corev1.DefaultTerminationGracePeriodSeconds, true
	}
	if seconds := *p.Spec.TerminationGracePeriodSeconds; seconds > 0 || seconds == 0 && !fence.Exclusive(p) {
		return seconds, true
	}
	return 1, true
}

// podStatus returns the status subresource. A write of the status cannot change the pod's ownerReferences.
func podStatus(gvk schema.GroupVersionKind, newBody func() fsm.Value) Subresource {
	sub := statusOf(gvk, newBody, takePodStatus)
	sub.Meta = func(obj fsm.Value, body metav1.Object) {
		pod := obj.(*corev1.Pod)
		old := *pod
		takeMeta(pod, body)
		pod.OwnerReferences = old.OwnerReferences
		fence.KeepUnfenced(pod, &old)
	}
	return sub
}

// takePodStatus keeps the quality of service, which follows from the specification alone.
func takePodStatus(p, body *corev1.Pod) field.ErrorList {
	path := field.NewPath("status")
	errs := oneOf(path.Child("phase"), body.Status.Phase, corev1.PodPending, corev1.PodRunning,
		corev1.PodSucceeded, corev1.PodFailed, corev1.PodUnknown, "")
	for i, before := range p.Status.ContainerStatuses {
		errs = append(errs, validateRestart(before, body.Status.ContainerStatuses, &p.Spec,
			path.Child("containerStatuses").Index(i))...)
	}
	class := p.Status.QOSClass
	p.Status = body.Status
	setDefault(&class, podrules.ComputeQOS(&p.Spec))
	p.Status.QOSClass = class
	setDefault(&p.Status.Phase, corev1.PodPending)
	return errs
}

// validateRestart refuses a status that revives a terminated container which its policy does not restart.
func validateRestart(before corev1.ContainerStatus, now []corev1.ContainerStatus, spec *corev1.PodSpec, path *field.Path) field.ErrorList {
	final := before.State.Terminated
	if final == nil || restarts(spec, before.Name, final.ExitCode) {
		return nil
	}
	for _, status := range now {
		if status.Name == before.Name && status.State.Terminated == nil {
			return field.ErrorList{field.Forbidden(path.Child("state"), "may not be transitioned to non-terminated state")}
		}
	}
	return nil
}

func podFields(obj fsm.Value) fields.Set {
	p := obj.(*corev1.Pod)
	return fields.Set{
		"spec.nodeName":            p.Spec.NodeName,
		"spec.restartPolicy":       string(p.Spec.RestartPolicy),
		"spec.schedulerName":       p.Spec.SchedulerName,
		"spec.serviceAccountName":  p.Spec.ServiceAccountName,
		"spec.hostNetwork":         strconv.FormatBool(p.Spec.HostNetwork),
		"status.phase":             string(p.Status.Phase),
		"status.podIP":             p.Status.PodIP,
		"status.nominatedNodeName": p.Status.NominatedNodeName,
	}
}
