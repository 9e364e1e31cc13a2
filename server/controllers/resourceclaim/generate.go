package resourceclaim

import (
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/volumeevents"
	"github.com/holt-project/holt/server/kinds"
)

// generate creates the missing claims of a pod's templates, and writes the names of the existing claims into its status.
func generate(v fsm.View, p *controllers.Plan, pod *corev1.Pod) {
	statuses := slices.Clone(pod.Status.ResourceClaimStatuses)
	changed := false
	for i, entry := range pod.Spec.ResourceClaims {
		at := slices.IndexFunc(statuses, func(s corev1.PodResourceClaimStatus) bool { return s.Name == entry.Name })
		if entry.ResourceClaimTemplateName == nil || (at >= 0 && settled(v, pod, statuses[at])) {
			continue
		}
		switch claim := generated(v, pod, entry.Name); {
		case claim == "":
			create(v, p, pod, i)
		case at >= 0:
			statuses[at].ResourceClaimName = &claim
			changed = true
		default:
			statuses = append(statuses, corev1.PodResourceClaimStatus{Name: entry.Name, ResourceClaimName: &claim})
			changed = true
		}
	}
	if changed {
		next := pod.DeepCopy()
		next.Status.ResourceClaimStatuses = statuses
		p.UpdateStatus(pods, next)
	}
}

// settled reports whether the status names a claim of the pod, or says that the pod needs no claim.
func settled(v fsm.View, pod *corev1.Pod, status corev1.PodResourceClaimStatus) bool {
	if status.ResourceClaimName == nil {
		return true
	}
	claim := claimNamed(v, pod.Namespace, *status.ResourceClaimName)
	return claim != nil && metav1.IsControlledBy(claim, pod)
}

// generated returns the name of the claim that exists for an entry of the pod, or nothing.
func generated(v fsm.View, pod *corev1.Pod, entry string) string {
	for o := range v.ByIndex("", kinds.ByOwner, string(pod.UID)) {
		if o.Resource == claims && o.Namespace == pod.Namespace && metav1.IsControlledBy(o.Value, pod) &&
			o.Value.GetAnnotations()[resourcev1.PodResourceClaimAnnotation] == entry {
			return o.Name
		}
	}
	return ""
}

// create plans the claim for the pod's entry at the index.
func create(v fsm.View, p *controllers.Plan, pod *corev1.Pod, index int) {
	entry := pod.Spec.ResourceClaims[index]
	o, ok := v.Get(fsm.Key{Resource: templates, Namespace: pod.Namespace, Name: *entry.ResourceClaimTemplateName})
	if !ok {
		volumeevents.Tell(v, p, name, volumeevents.Note{Resource: pods, About: pod, Event: controllers.Event{
			Type: corev1.EventTypeWarning, Reason: "FailedResourceClaimCreation",
			Message: fmt.Sprintf("PodResourceClaim %s: resource claim template %q not found", entry.Name, *entry.ResourceClaimTemplateName)}})
		return
	}
	template := o.Value.(*resourcev1.ResourceClaimTemplate).Spec.DeepCopy()
	base := metav1.OwnerReference{Name: pod.Name + "-" + entry.Name, UID: pod.UID}
	claim := &resourcev1.ResourceClaim{Spec: template.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: pod.Namespace, Labels: template.Labels, Annotations: template.Annotations,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}},
	}}
	// The name is derived from the pod's revision, which does not change while a quota rejects the claim. All those errors
	// therefore have the same text, and count toward one Event.
	revision, _ := strconv.ParseUint(pod.ResourceVersion, 10, 64)
	for i := index; claim.Name == "" || claimNamed(v, pod.Namespace, claim.Name) != nil; i += len(pod.Spec.ResourceClaims) {
		claim.Name = controllers.GeneratedName(base, revision, i)
	}
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, resourcev1.PodResourceClaimAnnotation, entry.Name)
	p.Create(claims, claim)
}
