package deploy

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestUnmounted(t *testing.T) {
	mounts := []corev1.VolumeMount{{MountPath: "/data/"}, {MountPath: "/var/lib/db/logs"}}
	got := unmounted([]string{"/data", "data/", "/data/sub", "/database", "/var/lib/db"}, mounts)
	if want := []string{"/database", "/var/lib/db"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
