package kinds

import (
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/kinds/podspec"
	"github.com/holt-project/holt/server/kinds/warnings"
)

// ByNode is the index of pods and VolumeAttachments by the name of their node. The empty name finds the unbound pods.
const ByNode = "node"

// ByResourceClaim is the index of pods by the ResourceClaims that they use, as namespace/name.
const ByResourceClaim = "resourceClaim"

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
		Prepare: preparer[*corev1.Pod]{
			spec:       func(p *corev1.Pod) any { return &p.Spec },
			initStatus: initPodStatus,
			keepStatus: func(p, old *corev1.Pod) {
				p.Status = old.Status
				if p.Spec.Resources == nil { // an old client omits the field
					p.Spec.Resources = old.Spec.Resources.DeepCopy()
				}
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
			"ephemeralcontainers": specSubresource(gvk, newBody, takeEphemeral),
			"resize":              specSubresource(gvk, newBody, takeResize),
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
		Indexes: map[string]fsm.IndexFunc{
			ByNode:          func(obj fsm.Value) []string { return []string{obj.(*corev1.Pod).Spec.NodeName} },
			ByClaim:         inNamespace(podrules.VolumeClaims),
			ByResourceClaim: inNamespace(podrules.ResourceClaims),
			ByOrphan:        orphanIn,
			byLabel:         labelValues,
		},
		Columns: podColumns(),
		Row:     podRow,
	}
}

// inNamespace makes an index of pods from the names of objects in the pod's namespace.
func inNamespace(names func(*corev1.Pod) []string) fsm.IndexFunc {
	return func(obj fsm.Value) []string {
		values := names(obj.(*corev1.Pod))
		for i, name := range values {
			values[i] = obj.GetNamespace() + "/" + name
		}
		return values
	}
}

func validateNewPod(obj fsm.Value) field.ErrorList {
	p := obj.(*corev1.Pod)
	errs := podspec.ValidateProfiles(p.Annotations, &p.Spec, field.NewPath("spec"))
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
	p := obj.(*corev1.Pod)
	old := stored.(*corev1.Pod)
	path := field.NewPath("spec")
	errs := podspec.ValidateUpdate(&p.Spec, &old.Spec, path)
	errs = append(errs, podspec.ValidateAnnotationsUpdate(p.Annotations, old.Annotations, field.NewPath("metadata", "annotations"))...)
	if old.Spec.NodeName != "" && fence.Fenced(p) && fence.Dead(p) < fence.Dead(old) {
		errs = append(errs, field.Forbidden(path.Child("tolerations"),
			"cannot shorten how long a fenced pod tolerates an unreachable node, because a node that is cut off would not see the change. "+
				"Change the StatefulSet's template instead. If the machine is off, taint its Node with "+corev1.TaintNodeOutOfService+":NoExecute"))
	}
	return errs
}

func initPodStatus(p *corev1.Pod) {
	p.Status = corev1.PodStatus{Phase: corev1.PodPending, QOSClass: podrules.ComputeQOS(&p.Spec)}
	if len(p.Spec.SchedulingGates) > 0 {
		p.Status.Conditions = []corev1.PodCondition{{
			Type: corev1.PodScheduled, Status: corev1.ConditionFalse, LastTransitionTime: p.CreationTimestamp,
			Reason: corev1.PodReasonSchedulingGated, Message: "Scheduling is blocked due to non-empty scheduling gates",
		}}
	}
}

func validatePod(obj fsm.Value) field.ErrorList {
	p := obj.(*corev1.Pod)
	path := field.NewPath("spec")
	errs := podspec.Validate(&p.Spec, path)
	errs = append(errs, podspec.ValidateAnnotations(p.Annotations, &p.Spec, field.NewPath("metadata", "annotations"))...)
	if _, mirror := p.Annotations[corev1.MirrorPodAnnotationKey]; mirror && p.Spec.NodeName == "" {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "annotations").Key(corev1.MirrorPodAnnotationKey),
			"must set spec.nodeName if mirror pod annotation is set"))
	}
	return errs
}

// podGrace returns the default grace period. A pod that has no node or has finished needs none, because there is nothing
// to wait for. A pod that must not run twice gets at least one second, so that its object stays until the node confirms
// that it has stopped.
func podGrace(obj fsm.Value) (int64, bool) {
	p := obj.(*corev1.Pod)
	if p.Spec.NodeName == "" || podrules.HasEnded(p) {
		return 0, false
	}
	if p.Spec.TerminationGracePeriodSeconds == nil {
		return corev1.DefaultTerminationGracePeriodSeconds, true
	}
	seconds := *p.Spec.TerminationGracePeriodSeconds
	if seconds > 0 {
		return seconds, true
	}
	if seconds == 0 && !fence.Exclusive(p) {
		return 0, true
	}
	return 1, true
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
