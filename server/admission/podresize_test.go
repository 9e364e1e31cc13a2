package admission_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/admission"
)

func TestAResizeMustFitOnTheEmptyNode(t *testing.T) {
	s := newState(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}, Status: corev1.NodeStatus{Allocatable: list("cpu=2", "memory=1Ki")}})
	const tooLarge = "node didn't have enough allocatable resources: "
	for _, c := range []struct{ node, request, want string }{
		{"n1", "cpu=2", ""},
		{"", "cpu=3", ""},
		{"n1", "cpu=3", tooLarge + "cpu, requested: 3000, allocatable: 2000"},
		{"n1", "memory=2Ki", tooLarge + "memory, requested: 2048, allocatable: 1024"},
	} {
		resized := pod("p", needs(list(c.request), nil))
		resized.Spec.NodeName = c.node
		resized.Generation = 2
		err := s.run(&admission.Attributes{Operation: admission.Update, Subresource: "resize", Object: resized, Old: pod("p")}, admission.PodResize)
		outcome(t, err, c.want)
		if c.want != "" && !apierrors.HasStatusCause(err, "NodeCapacity") {
			t.Errorf("%s: %v lacks its cause", c.request, err)
		}
	}
}
