package apps

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// Kind is a kind whose objects can be apps.
type Kind struct {
	// Name is the kind in lower case, and Resource its name in the store.
	Name, APIVersion, Resource string
}

// Kinds lists them all.
var Kinds = []Kind{
	{"pod", "v1", "pods"}, {"replicaset", "apps/v1", replicaSets}, {"deployment", "apps/v1", deployments},
	{"statefulset", "apps/v1", "statefulsets.apps"}, {"daemonset", "apps/v1", "daemonsets.apps"},
	{"job", "batch/v1", "jobs.batch"}, {"cronjob", "batch/v1", "cronjobs.batch"}, {"replicationcontroller", "v1", "replicationcontrollers"},
}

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
	if ref := metav1.GetControllerOfNoCopy(o.Value); ref != nil && validName(ref.Name) {
		for _, k := range Kinds[1:] {
			if k.APIVersion == ref.APIVersion && strings.EqualFold(k.Name, ref.Kind) {
				return fsm.Key{Resource: k.Resource, Namespace: o.Namespace, Name: ref.Name}, true
			}
		}
	}
	return fsm.Key{}, false
}

func validName(name string) bool {
	return name != "" && len(name) <= 253 && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-.") == ""
}

// ID returns NAMESPACE/KIND/NAME, or "" if the key is of no Kind.
func ID(app fsm.Key) string {
	for _, k := range Kinds {
		if k.Resource == app.Resource {
			return app.Namespace + "/" + k.Name + "/" + app.Name
		}
	}
	return ""
}

// Parse is the inverse of ID.
func Parse(id string) (fsm.Key, bool) {
	namespace, rest, _ := strings.Cut(id, "/")
	kind, name, _ := strings.Cut(rest, "/")
	for _, k := range Kinds {
		if k.Name == kind && validName(namespace) && validName(name) {
			return fsm.Key{Resource: k.Resource, Namespace: namespace, Name: name}, true
		}
	}
	return fsm.Key{}, false
}
