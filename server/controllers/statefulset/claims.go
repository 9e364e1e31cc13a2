package statefulset

import (
	"maps"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/features"
)

const (
	retainClaims = appsv1.RetainPersistentVolumeClaimRetentionPolicyType
	deleteClaims = appsv1.DeletePersistentVolumeClaimRetentionPolicyType
)

var podKind = corev1.SchemeGroupVersion.WithKind("Pod")

// storage plans the claims of pods.
type storage struct {
	plan *controllers.Plan
	view fsm.View
	sts  *appsv1.StatefulSet
	ref  metav1.OwnerReference
}

func (s storage) claimName(t *corev1.PersistentVolumeClaim, pod *corev1.Pod) string {
	return ClaimName(s.sts, t.Name, ordinal(pod))
}

// ClaimName returns the name of the PVC that a claim template gives the pod with an ordinal.
func ClaimName(sts *appsv1.StatefulSet, template string, ordinal int) string {
	return template + "-" + sts.Name + "-" + strconv.Itoa(ordinal)
}

// mount adds the volumes of its claims to a new pod. They replace the template's volumes that have the same names.
func (s storage) mount(pod *corev1.Pod) {
	var volumes []corev1.Volume
	claimed := map[string]bool{}
	for i := range s.sts.Spec.VolumeClaimTemplates {
		t := &s.sts.Spec.VolumeClaimTemplates[i]
		claimed[t.Name] = true
		volumes = append(volumes, corev1.Volume{Name: t.Name, VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: s.claimName(t, pod)}}})
	}
	for _, v := range pod.Spec.Volumes {
		if !claimed[v.Name] {
			volumes = append(volumes, v)
		}
	}
	pod.Spec.Volumes = volumes
}

// claim returns the stored claim of a template for a pod.
func (s storage) claim(t *corev1.PersistentVolumeClaim, pod *corev1.Pod) (*corev1.PersistentVolumeClaim, bool) {
	o, ok := s.view.Get(fsm.Key{Resource: claims, Namespace: s.sts.Namespace, Name: s.claimName(t, pod)})
	if !ok {
		return nil, false
	}
	return o.Value.(*corev1.PersistentVolumeClaim), true
}

// createClaims plans the claims that a pod lacks.
func (s storage) createClaims(pod *corev1.Pod) {
	for i := range s.sts.Spec.VolumeClaimTemplates {
		t := &s.sts.Spec.VolumeClaimTemplates[i]
		if _, there := s.claim(t, pod); there {
			continue
		}
		c := t.DeepCopy()
		c.ObjectMeta = metav1.ObjectMeta{Name: s.claimName(t, pod), Namespace: s.sts.Namespace,
			Labels: map[string]string{}, Annotations: c.Annotations, Finalizers: c.Finalizers}
		s.markIfBeingFilled(c)
		maps.Copy(c.Labels, t.Labels)
		maps.Copy(c.Labels, s.sts.Spec.Selector.MatchLabels)
		c.Status = corev1.PersistentVolumeClaimStatus{}
		c.OwnerReferences = s.owners(c, pod)
		s.plan.Create(claims, c)
		s.plan.Report(resource, s.sts, corev1.EventTypeNormal, "SuccessfulCreate",
			"create Claim "+c.Name+" Pod "+pod.Name+" in StatefulSet "+s.sts.Name+" success")
	}
}

// markIfBeingFilled keeps pods away from a new claim that holt volume has deleted in order to fill it with a backup.
func (s storage) markIfBeingFilled(c *corev1.PersistentVolumeClaim) {
	namespace, exists := s.view.Get(fsm.Key{Resource: "namespaces", Name: c.Namespace})
	if !exists || !features.Known(s.view, features.RecoveryPoints) {
		return
	}
	for key, value := range volumedata.AnnotationsToFill(namespace.Value.(*corev1.Namespace), c.Name) {
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, key, value)
	}
}

// stale reports whether a claim of a pod that is about to be created is still owned by an earlier pod with the same name.
func (s storage) stale(pod *corev1.Pod) bool {
	if s.policy().WhenScaled == retainClaims {
		return false
	}
	for i := range s.sts.Spec.VolumeClaimTemplates {
		c, ok := s.claim(&s.sts.Spec.VolumeClaimTemplates[i], pod)
		if ok && slices.ContainsFunc(c.OwnerReferences, func(ref metav1.OwnerReference) bool { return refersByName(ref, pod, podKind.Kind) }) {
			return true
		}
	}
	return false
}

func (s storage) policy() appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy {
	if p := s.sts.Spec.PersistentVolumeClaimRetentionPolicy; p != nil {
		return *p
	}
	return appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: retainClaims, WhenScaled: retainClaims}
}

// syncOwners updates the owners of a pod's claims, so that the garbage collector carries out the retention policy.
func (s storage) syncOwners(pod *corev1.Pod) {
	for i := range s.sts.Spec.VolumeClaimTemplates {
		c, ok := s.claim(&s.sts.Spec.VolumeClaimTemplates[i], pod)
		if !ok || c.DeletionTimestamp != nil {
			continue
		}
		if want := s.owners(c, pod); !equality.Semantic.DeepEqual(want, c.OwnerReferences) {
			c = c.DeepCopy()
			c.OwnerReferences = want
			s.plan.Update(claims, c)
		}
	}
}

// owners returns the owner references that a pod's claim should have. A claim that another controller owns gets no
// reference to the pod or the set. A claim that belongs to an earlier pod or StatefulSet with the same name is left as it
// is.
func (s storage) owners(c *corev1.PersistentVolumeClaim, pod *corev1.Pod) []metav1.OwnerReference {
	var others []metav1.OwnerReference
	otherController := false
	for _, ref := range c.OwnerReferences {
		switch {
		case ref.UID == s.sts.UID || ref.UID == pod.UID:
			continue
		case refersByName(ref, s.sts, s.ref.Kind) || refersByName(ref, pod, podKind.Kind):
			return c.OwnerReferences
		}
		others = append(others, ref)
		if ref.Controller != nil && *ref.Controller {
			otherController = true
		}
	}
	policy := s.policy()
	scaledDown := !inRange(s.sts, pod)
	switch {
	case otherController:
	case policy.WhenScaled == deleteClaims && scaledDown:
		others = append(others, *metav1.NewControllerRef(pod, podKind))
	case policy.WhenDeleted == deleteClaims:
		others = append(others, s.ref)
	}
	return others
}

// refersByName reports whether an owner reference has the name and kind of obj, regardless of its UID.
func refersByName(ref metav1.OwnerReference, obj fsm.Value, kind string) bool {
	return ref.Name == obj.GetName() && ref.Kind == kind
}
