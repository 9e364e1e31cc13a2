package tenants_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/objects/tenants"
)

func TestBuiltInNamespacesDoNotMakeAClusterShared(t *testing.T) {
	c := ct.New(t)
	for _, name := range []string{"default", "kube-system", "kube-public", "kube-node-lease", "shop"} {
		c.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}})
	}
	if !tenants.Of(c.Store.View(), "shop").Alone {
		t.Error("shop is not alone beside the built-in namespaces")
	}
	if tenants.Of(c.Store.View(), "default").Alone {
		t.Error("nothing is kept for shop while it is empty")
	}
	c.Create(ct.Pod("p", nil))
	if tenants.Of(c.Store.View(), "shop").Alone {
		t.Error("nothing is kept for default, although it has a pod")
	}
}
