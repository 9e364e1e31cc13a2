//lint:file-ignore SA1019 the kind is deprecated, but clients still use it

package endpoints_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/endpoints"
	"github.com/holt-project/holt/server/controllers/endpointslice"
	"github.com/holt-project/holt/server/controllers/endpointslicemirroring"
)

// told is what an Endpoints object says, in short.
func told(e *corev1.Endpoints) (lines []string) {
	for _, s := range e.Subsets {
		for _, p := range s.Ports {
			lines = append(lines, fmt.Sprintf("port %s %d", p.Name, p.Port))
		}
		for _, a := range s.Addresses {
			lines = append(lines, "ready "+a.IP)
		}
		for _, a := range s.NotReadyAddresses {
			lines = append(lines, "not ready "+a.IP)
		}
	}
	return lines
}

func pod(c *ct.Cluster, name, ip string, ready bool) {
	p := ct.Pod(name, map[string]string{"app": "web"})
	p.Spec.NodeName = "n1"
	c.Create(p)
	ct.EditStatus(c, name, func(p *corev1.Pod) {
		p.Status.PodIP = ip
		ct.SetReady(p, ready, c.Time())
	})
}

func TestEndpointsOfPods(t *testing.T) {
	c := ct.New(t)
	c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web", Labels: map[string]string{"team": "a", corev1.IsHeadlessService: ""}},
		Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "web"}, Ports: []corev1.ServicePort{{Name: "http", Port: 80, TargetPort: intstr.FromInt32(8080)}}}})
	loops := c.Loops(endpointslice.New(), endpoints.New(), endpointslicemirroring.New())
	settle := func() *corev1.Endpoints {
		c.Settle(nil, loops...)
		e, _ := ct.Find[*corev1.Endpoints](c, "web")
		return e
	}
	if e := settle(); e == nil || len(e.Subsets) > 0 || e.Labels["team"] != "a" || metav1.HasLabel(e.ObjectMeta, corev1.IsHeadlessService) {
		t.Errorf("without pods: %+v", e)
	}
	pod(c, "b", "10.0.0.2", true)
	pod(c, "a", "10.0.0.1", true)
	pod(c, "c", "10.0.0.3", false)
	if diff := cmp.Diff([]string{"port http 8080", "ready 10.0.0.1", "ready 10.0.0.2", "not ready 10.0.0.3"}, told(settle())); diff != "" {
		t.Error(diff)
	}
	c.Delete(ct.Get[*corev1.Pod](c, "a")) // it ends
	if diff := cmp.Diff([]string{"port http 8080", "ready 10.0.0.2", "not ready 10.0.0.3"}, told(settle())); diff != "" {
		t.Error(diff)
	}
	ct.Edit(c, "web", func(e *corev1.Endpoints) { e.Subsets = nil })
	if got := told(settle()); len(got) != 3 {
		t.Errorf("what somebody took away stays away: %v", got)
	}
	if n := len(ct.List[*discoveryv1.EndpointSlice](c)); n != 1 {
		t.Errorf("%d slices, want one: these Endpoints are not mirrored", n)
	}
	c.Remove(ct.Get[*corev1.Service](c, "web"))
	if e := settle(); e != nil {
		t.Errorf("without their Service: %+v", e)
	}
}

// What a Service had when its selector was taken away is its user's from then on.
func TestSelectorIsTakenAway(t *testing.T) {
	c := ct.New(t)
	c.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"},
		Spec: corev1.ServiceSpec{Selector: map[string]string{"app": "web"}, Ports: []corev1.ServicePort{{Port: 80}}}})
	loops := c.Loops(endpointslice.New(), endpoints.New())
	pod(c, "a", "10.0.0.1", true)
	c.Settle(nil, loops...)
	ct.Edit(c, "web", func(s *corev1.Service) { s.Spec.Selector = nil })
	c.Settle(nil, loops...)
	if diff := cmp.Diff([]string{"port  80", "ready 10.0.0.1"}, told(ct.Get[*corev1.Endpoints](c, "web"))); diff != "" {
		t.Error(diff)
	}
	ct.Edit(c, "web", func(e *corev1.Endpoints) { e.Subsets[0].Addresses[0].IP = "192.0.2.7" })
	c.Settle(nil, loops...)
	if diff := cmp.Diff([]string{"port  80", "ready 192.0.2.7"}, told(ct.Get[*corev1.Endpoints](c, "web"))); diff != "" {
		t.Error(diff)
	}
	c.Remove(ct.Get[*corev1.Service](c, "web"))
	c.Settle(nil, loops...)
	if e, ok := ct.Find[*corev1.Endpoints](c, "web"); ok {
		t.Errorf("without their Service: %+v", e)
	}
}
