package controllers

import (
	"fmt"
	"hash/fnv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// PodFromTemplate makes a pod of a template for its controller.
func PodFromTemplate(t *corev1.PodTemplateSpec, owner metav1.OwnerReference, namespace, name string) *corev1.Pod {
	t = t.DeepCopy()
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			GenerateName: ChildName(owner.Name, "-"), Name: name, Namespace: namespace,
			Labels: t.Labels, Annotations: t.Annotations, Finalizers: t.Finalizers,
			OwnerReferences: []metav1.OwnerReference{owner},
		},
		Spec: t.Spec,
	}
}

// nameAlphabet has no vowels and no look-alikes, as Kubernetes' random names.
const nameAlphabet = "bcdfghjklmnpqrstvwxz2456789"

// GeneratedName completes an owner's name for the i-th object that a plan on the view of revision makes. It is a pure
// function in place of a random one; the caller takes another i if the name is taken.
func GeneratedName(owner metav1.OwnerReference, revision uint64, i int) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d %d", owner.UID, revision, i)
	suffix := make([]byte, 5)
	for n, sum := 0, h.Sum64(); n < len(suffix); n++ {
		suffix[n] = nameAlphabet[sum%uint64(len(nameAlphabet))]
		sum /= uint64(len(nameAlphabet))
	}
	base := owner.Name + "-"
	return base[:min(len(base), 58)] + string(suffix)
}
