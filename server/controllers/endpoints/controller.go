//lint:file-ignore SA1019 the kind is deprecated, but clients still use it

package endpoints

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

const (
	resource       = "endpoints"
	endpointSlices = "endpointslices.discovery.k8s.io"
	// This label marks the Endpoints that this controller created.
	managedByLabel = "endpoints.kubernetes.io/managed-by"
	managedBy      = "endpoint-controller"
)

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "endpoint-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"services":     controllers.Self,
			endpointSlices: serviceOfSlice,
			resource: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				return []fsm.Key{{Resource: "services", Namespace: o.Namespace, Name: o.Name}}
			},
		},
		Plan: plan,
	}
}

// serviceOfSlice marks the Service of an EndpointSlice as dirty.
func serviceOfSlice(_ fsm.View, o *fsm.Object) []fsm.Key {
	name := o.Value.GetLabels()[discoveryv1.LabelServiceName]
	if name == "" {
		return nil
	}
	return []fsm.Key{{Resource: "services", Namespace: o.Namespace, Name: name}}
}

func plan(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
	var p controllers.Plan
	var have *corev1.Endpoints
	if o, ok := v.Get(fsm.Key{Resource: resource, Namespace: key.Namespace, Name: key.Name}); ok {
		have = o.Value.(*corev1.Endpoints)
	}
	stored, ok := v.Get(key)
	if !ok || stored.Value.GetDeletionTimestamp() != nil || stored.Value.(*corev1.Service).Spec.Type == corev1.ServiceTypeExternalName {
		if have != nil && have.DeletionTimestamp == nil && have.Labels[managedByLabel] == managedBy {
			p.Delete(resource, have)
		}
		return p
	}
	if !isManaged(stored.Value.(*corev1.Service)) {
		return p // as in Kubernetes, removing the selector leaves the existing Endpoints to the user
	}
	want := desired(v, stored.Value.(*corev1.Service))
	switch {
	case have == nil:
		p.Create(resource, want)
	case !equality.Semantic.DeepEqual(have.Subsets, want.Subsets) || !equality.Semantic.DeepEqual(have.Labels, want.Labels) ||
		have.Annotations[corev1.EndpointsOverCapacity] != want.Annotations[corev1.EndpointsOverCapacity]:
		next := have.DeepCopy()
		next.Subsets = want.Subsets
		next.Labels = want.Labels
		delete(next.Annotations, corev1.EndpointsOverCapacity)
		if len(want.Annotations) > 0 {
			metav1.SetMetaDataAnnotation(&next.ObjectMeta, corev1.EndpointsOverCapacity, want.Annotations[corev1.EndpointsOverCapacity])
		}
		p.Update(resource, next)
	}
	return p
}

// isManaged reports whether Holt, rather than the user, maintains the Service's Endpoints.
func isManaged(s *corev1.Service) bool {
	return len(s.Spec.Selector) > 0 || isAPIService(s)
}

// isAPIService reports whether s is the Service default/kubernetes, whose endpoints are the servers.
func isAPIService(s *corev1.Service) bool {
	return s.Namespace == metav1.NamespaceDefault && s.Name == "kubernetes"
}
