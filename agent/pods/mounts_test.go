package pods_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// The API refuses such a pod, but an earlier release may have stored it.
func TestARecursivelyReadOnlyMountIsNeverWritable(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	main := container("main", "sleep")
	main.VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v", RecursiveReadOnly: new(corev1.RecursiveReadOnlyEnabled)}}
	pod := newPod("writable", main)
	pod.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}}
	n.api.create(pod)
	n.waitPod("writable", "the error about the mount", func(p *corev1.Pod) bool {
		s := p.Status.ContainerStatuses
		return len(s) == 1 && s[0].State.Waiting != nil && strings.Contains(s[0].State.Waiting.Message, "set readOnly")
	})
}
