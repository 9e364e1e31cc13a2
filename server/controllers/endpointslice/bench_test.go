package endpointslice_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/endpointslice"
)

// BenchmarkSweep plans 200 Services of ten pods each that share a namespace, and finds the Services of each pod.
func BenchmarkSweep(b *testing.B) {
	c := ct.New(b)
	var keys []fsm.Key
	for i := range 200 {
		set := map[string]string{"app": fmt.Sprint("app", i), "tier": "web"}
		name := fmt.Sprintf("web-%03d", i)
		c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{Selector: set, Ports: []corev1.ServicePort{{Port: 80}}}})
		keys = append(keys, fsm.Key{Resource: "services", Namespace: metav1.NamespaceDefault, Name: name})
		for j := range 10 {
			pod := fmt.Sprintf("%s-%d", name, j)
			c.Create(ct.Pod(pod, set))
			ct.EditStatus(c, pod, func(p *corev1.Pod) { p.Status.PodIP = fmt.Sprintf("10.1.%d.%d", i, j+1) })
		}
	}
	ctl := endpointslice.New()
	v := c.Store.View()
	b.Run("plans", func(b *testing.B) {
		for b.Loop() {
			for _, k := range keys {
				ctl.Plan(v, k, c.Now)
			}
		}
	})
	b.Run("events", func(b *testing.B) {
		for b.Loop() {
			for o := range v.List("pods", "") {
				ctl.Watches["pods"](v, o)
			}
		}
	})
}
