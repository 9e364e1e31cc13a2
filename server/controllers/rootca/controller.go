package rootca

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

const (
	resource   = "configmaps"
	namespaces = "namespaces"
	name       = "kube-root-ca.crt"

	annotation  = "kubernetes.io/description"
	description = "The CA certificate that pods use to verify the API server when they connect to an in-cluster name or address. " +
		"It is not meant for anything else."
)

// New returns the controller. Its keys are namespaces.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "root-ca-certificate-publisher-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			namespaces:               controllers.Self,
			clusterkeys.Key.Resource: controllers.AllOnChange(clusterkeys.Key, namespaces),
			resource: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				if o.Name != name {
					return nil
				}
				return []fsm.Key{{Resource: namespaces, Name: o.Namespace}}
			},
		},
		Plan: func(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
			ca := clusterkeys.Bundle(v, clusterkeys.Key)
			if len(ca) == 0 { // the cluster's keys are missing, and an empty copy would break the clients in all pods
				return controllers.Plan{}
			}
			return plan(v, key, map[string]string{"ca.crt": string(ca)})
		},
	}
}

func plan(v fsm.View, key fsm.Key, data map[string]string) controllers.Plan {
	var p controllers.Plan
	ns, ok := v.Get(key)
	if !ok || ns.Value.GetDeletionTimestamp() != nil {
		return p
	}
	stored, ok := v.Get(fsm.Key{Resource: resource, Namespace: key.Name, Name: name})
	if !ok {
		p.Create(resource, &corev1.ConfigMap{Data: data, ObjectMeta: metav1.ObjectMeta{
			Namespace: key.Name, Name: name, Annotations: map[string]string{annotation: description}}})
		return p
	}
	have := stored.Value.(*corev1.ConfigMap)
	if maps.Equal(have.Data, data) && have.Annotations[annotation] != "" {
		return p
	}
	next := have.DeepCopy()
	next.Data = data
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, annotation, description)
	p.Update(resource, next)
	return p
}
