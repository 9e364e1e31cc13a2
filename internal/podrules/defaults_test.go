package podrules_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/podrules"
)

func TestPullPolicy(t *testing.T) {
	for image, want := range map[string]corev1.PullPolicy{
		"a": corev1.PullAlways, "a:latest": corev1.PullAlways, "host:5000/a": corev1.PullAlways,
		"a:1": corev1.PullIfNotPresent, "host:5000/a:1": corev1.PullIfNotPresent, "a@sha256:0": corev1.PullIfNotPresent,
		"a:latest@sha256:0": corev1.PullIfNotPresent, "Host.example/a-b/c_d": corev1.PullAlways, "[::1]:5000/a": corev1.PullAlways,
		"": corev1.PullIfNotPresent, " ": corev1.PullIfNotPresent, "PLACEHOLDER": corev1.PullIfNotPresent,
	} {
		spec := &corev1.PodSpec{Containers: []corev1.Container{{Image: image}}}
		podrules.DefaultTemplate(spec)
		if got := spec.Containers[0].ImagePullPolicy; got != want {
			t.Errorf("%s: %s, want %s", image, got, want)
		}
	}
}
