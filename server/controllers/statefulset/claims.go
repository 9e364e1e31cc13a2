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
	"github.com/holt-project/holt/server/controllers"
)

const (
	keep = appsv1.RetainPersistentVolumeClaimRetentionPolicyType
	drop = appsv1.DeletePersistentVolumeClaimRetentionPolicyType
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
	return t.Name + "-" + s.sts.Name + "-" + strconv.Itoa(ordinal(pod))
}

// mount gives a new pod the volumes of its claims, in place of the template's of the same names.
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
		maps.Copy(c.Labels, t.Labels)
		maps.Copy(c.Labels, s.sts.Spec.Selector.MatchLabels)
		c.Status = corev1.PersistentVolumeClaimStatus{}
		c.OwnerReferences = s.owners(c, pod)
		s.plan.Create(claims, c)
		s.plan.Report(resource, s.sts, corev1.EventTypeNormal, "SuccessfulCreate",
			"create Claim "+c.Name+" Pod "+pod.Name+" in StatefulSet "+s.sts.Name+" success")
	}
}

// stale reports whether a claim of a pod that is to be made still goes with an earlier pod of its name.
func (s storage) stale(pod *corev1.Pod) bool {
	if s.policy().WhenScaled == keep {
		return false
	}
	for i := range s.sts.Spec.VolumeClaimTemplates {
		c, ok := s.claim(&s.sts.Spec.VolumeClaimTemplates[i], pod)
		if ok && slices.ContainsFunc(c.OwnerReferences, func(ref metav1.OwnerReference) bool { return isOf(ref, pod, podKind.Kind) }) {
			return true
		}
	}
	return false
}

func (s storage) policy() appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy {
	if p := s.sts.Spec.PersistentVolumeClaimRetentionPolicy; p != nil {
		return *p
	}
	return appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: keep, WhenScaled: keep}
}

// retain plans the owners of a pod's claims by which the garbage collector follows the retention policy.
func (s storage) retain(pod *corev1.Pod) {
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

// owners are those that the claim of a pod is to have. What another controller owns is its own affair, and so is what
// belongs to an earlier pod or StatefulSet of the name.
func (s storage) owners(c *corev1.PersistentVolumeClaim, pod *corev1.Pod) []metav1.OwnerReference {
	var others []metav1.OwnerReference
	foreign := false
	for _, ref := range c.OwnerReferences {
		switch {
		case ref.UID == s.sts.UID || ref.UID == pod.UID:
			continue
		case isOf(ref, s.sts, s.ref.Kind) || isOf(ref, pod, podKind.Kind):
			return c.OwnerReferences
		}
		others = append(others, ref)
		foreign = foreign || ref.Controller != nil && *ref.Controller
	}
	policy := s.policy()
	leaves := !inRange(s.sts, pod)
	switch {
	case foreign:
	case policy.WhenScaled == drop && leaves:
		others = append(others, *metav1.NewControllerRef(pod, podKind))
	case policy.WhenDeleted == drop:
		others = append(others, s.ref)
	}
	return others
}

// isOf reports whether an owner has the name and kind of obj, whichever object of that name it is.
func isOf(ref metav1.OwnerReference, obj fsm.Value, kind string) bool {
	return ref.Name == obj.GetName() && ref.Kind == kind
}
