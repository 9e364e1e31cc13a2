package tenants

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
)

// Of describes a namespace for limits.Share.Check.
func Of(v fsm.View, namespace string) limits.Tenant {
	tenant := limits.Tenant{Namespace: namespace, Alone: true}
	if o, ok := v.Get(fsm.Key{Resource: "namespaces", Name: namespace}); ok {
		tenant.Annotations = o.Value.GetAnnotations()
	}
	for o := range v.List("namespaces", "") {
		if o.Name != namespace && competes(v, o) {
			tenant.Alone = false
			break
		}
	}
	return tenant
}

// competes reports whether anything is kept for the namespace. Every cluster has the built-in namespaces, so they do not show
// that it is shared.
func competes(v fsm.View, namespace *fsm.Object) bool {
	switch namespace.Name {
	case metav1.NamespaceSystem, metav1.NamespacePublic, corev1.NamespaceNodeLease:
		return false
	case metav1.NamespaceDefault:
		for range v.List("pods", namespace.Name) {
			return true
		}
		return false
	}
	return namespace.Value.GetDeletionTimestamp() == nil
}
