package registry

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestAMirrorPodIsRecognizedWithoutItsAnnotation(t *testing.T) {
	ownedByNode := metav1.ObjectMeta{OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Controller: new(true)}}}
	annotated := metav1.ObjectMeta{Annotations: map[string]string{corev1.MirrorPodAnnotationKey: ""}}
	withAccount := corev1.PodSpec{ServiceAccountName: "default"}
	for _, c := range []struct {
		name string
		pod  corev1.Pod
		want bool
	}{
		{"an ordinary pod", corev1.Pod{Spec: withAccount}, false},
		{"an operator's pod that a Node owns", corev1.Pod{ObjectMeta: ownedByNode, Spec: withAccount}, false},
		{"an annotated pod", corev1.Pod{ObjectMeta: annotated}, true},
		{"a node's pod that has lost the annotation", corev1.Pod{ObjectMeta: ownedByNode}, true},
	} {
		if got := isMirror(&c.pod); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
