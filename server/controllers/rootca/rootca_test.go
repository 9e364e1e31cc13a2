package rootca_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/rootca"
)

func TestEveryNamespaceHasTheCertificate(t *testing.T) {
	c := ct.New(t)
	bundle := "PEM"
	c.SetCA(bundle)
	loop := c.Loop(rootca.New())
	check := func(namespaces int) {
		t.Helper()
		c.Settle(nil, loop)
		all := ct.List[*corev1.ConfigMap](c)
		for _, m := range all {
			if m.Name != "kube-root-ca.crt" || len(m.Data) != 1 || m.Data["ca.crt"] != bundle || m.Annotations["kubernetes.io/description"] == "" {
				t.Errorf("%+v", m)
			}
		}
		if len(all) != namespaces {
			t.Errorf("%d of %d", len(all), namespaces)
		}
	}
	check(2)
	c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "more"}})
	check(3)
	ct.Edit(c, "kube-root-ca.crt", func(m *corev1.ConfigMap) {
		m.Data["ca.crt"] = "other"
		m.Data["more"] = "x"
	})
	check(3)
	ct.Edit(c, "kube-root-ca.crt", func(m *corev1.ConfigMap) { m.Annotations = nil })
	check(3)
	c.Remove(ct.Get[*corev1.ConfigMap](c, "kube-root-ca.crt"))
	check(3)
	bundle = "two CAs"
	c.SetCA(bundle)
	check(3)
	loop = c.Loop(rootca.New()) // of the next leader
	check(3)
	c.SetCA("") // without the cluster's keys, the copies stay
	check(3)
}
