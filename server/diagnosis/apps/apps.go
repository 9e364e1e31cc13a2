package apps

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
)

const (
	replicaSets = "replicasets.apps"
	deployments = "deployments.apps"
	// maxOwners is the longest chain of built-in controllers. It also ends a cycle of owners.
	maxOwners = 2
)

// Of returns the app of a pod or a workload. The app may be deleted already.
func Of(v fsm.View, o *fsm.Object) fsm.Key {
	for range maxOwners {
		key, owned := controller(o)
		if !owned {
			break
		}
		owner, exists := v.Get(key)
		if !exists {
			name, hashed := strings.CutSuffix(key.Name, "-"+o.Value.GetLabels()[appsv1.DefaultDeploymentUniqueLabelKey])
			if hashed && key.Resource == replicaSets {
				key.Resource = deployments
				key.Name = name
			}
			return key
		}
		o = owner
	}
	return o.Key
}

// Is reports whether the object is an app itself.
func Is(o *fsm.Object) bool {
	_, owned := controller(o)
	return !owned && ID(o.Key) != ""
}

// controller returns the workload that controls the object. The API does not validate an owner's name.
func controller(o *fsm.Object) (fsm.Key, bool) {
	if ref := metav1.GetControllerOfNoCopy(o.Value); ref != nil && holtapi.ValidAppName(ref.Name) {
		for _, k := range holtapi.AppKinds[1:] {
			if k.APIVersion == ref.APIVersion && strings.EqualFold(k.Name, ref.Kind) {
				return fsm.Key{Resource: k.Resource, Namespace: o.Namespace, Name: ref.Name}, true
			}
		}
	}
	return fsm.Key{}, false
}

// ID returns NAMESPACE/KIND/NAME, or "" if the key is of no holtapi.AppKind.
func ID(app fsm.Key) string {
	for _, k := range holtapi.AppKinds {
		if k.Resource == app.Resource {
			return holtapi.AppID{Namespace: app.Namespace, Kind: k, Name: app.Name}.String()
		}
	}
	return ""
}

// Parse is the inverse of ID.
func Parse(id string) (fsm.Key, bool) {
	app, ok := holtapi.ParseAppID(id)
	return fsm.Key{Resource: app.Kind.Resource, Namespace: app.Namespace, Name: app.Name}, ok
}
