package writer_test

import (
	"errors"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

// BenchmarkPodLife creates a pod with an event, updates the pod and deletes it, over a store in memory.
func BenchmarkPodLife(b *testing.B) {
	c := ct.New(b)
	n := 0
	b.ReportAllocs()
	for b.Loop() {
		n++
		p := ct.Pod(fmt.Sprint("web-5d9c7b8f6d-", n), map[string]string{"app": "web", "pod-template-hash": "5d9c7b8f6d"})
		p.Namespace = "default"
		var plan controllers.Plan
		plan.Create("pods", p)
		plan.Report("pods", p, corev1.EventTypeNormal, "Created", "created")
		if err := errors.Join(write(c, plan)...); err != nil {
			b.Fatal(err)
		}
		ct.Edit(c, p.Name, func(p *corev1.Pod) { p.Labels["app"] = "other" })
		c.Delete(pod(c, p.Name))
	}
}
