package quota_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/quota"
)

// BenchmarkCharge is what each pod of a namespace costs whenever its quota is counted anew.
func BenchmarkCharge(b *testing.B) {
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container("a", "cpu=1 memory=1Gi", "cpu=1 memory=1Gi"), container("b", "cpu=1 memory=1Gi", "")}}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "a"}, {Name: "b"}}
	for name, spec := range map[string]*corev1.ResourceQuotaSpec{
		"pods": limits("pods"), "compute": limits("pods requests.cpu limits.cpu requests.memory limits.memory")} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				quota.Charge(fsm.View{}, spec, "pods", pod, time.Time{})
			}
		})
	}
}
