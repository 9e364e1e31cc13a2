package controllers

import (
	"fmt"
	"hash/fnv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PodFromTemplate returns a new pod that is built from a template and controlled by owner.
func PodFromTemplate(t *corev1.PodTemplateSpec, owner metav1.OwnerReference, namespace, name string) *corev1.Pod {
	t = t.DeepCopy()
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			GenerateName:    ChildName(owner.Name, "-"),
			Name:            name,
			Namespace:       namespace,
			Labels:          t.Labels,
			Annotations:     t.Annotations,
			Finalizers:      t.Finalizers,
			OwnerReferences: []metav1.OwnerReference{owner},
		},
		Spec: t.Spec,
	}
}

// nameAlphabet has no vowels or look-alike characters, like the one that Kubernetes uses for random names.
const nameAlphabet = "bcdfghjklmnpqrstvwxz2456789"

// GeneratedName returns a name for the i-th object that a plan creates for owner at the given revision. The suffix looks
// random but is a hash, which keeps plans pure. If the name is taken, the caller tries again with another i.
func GeneratedName(owner metav1.OwnerReference, revision uint64, i int) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d %d", owner.UID, revision, i)
	suffix := make([]byte, 5)
	sum := h.Sum64()
	for n := range suffix {
		suffix[n] = nameAlphabet[sum%uint64(len(nameAlphabet))]
		sum /= uint64(len(nameAlphabet))
	}
	base := owner.Name + "-"
	return base[:min(len(base), 58)] + string(suffix)
}
