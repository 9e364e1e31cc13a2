package holtapi

import "strings"

// AppKind is a kind whose objects can be apps.
type AppKind struct {
	// Name is the kind in lower case, and Resource its name in the store.
	Name, APIVersion, Resource string
}

// AppKinds lists them all.
var AppKinds = []AppKind{
	{"pod", "v1", "pods"}, {"replicaset", "apps/v1", "replicasets.apps"}, {"deployment", "apps/v1", "deployments.apps"},
	{"statefulset", "apps/v1", "statefulsets.apps"}, {"daemonset", "apps/v1", "daemonsets.apps"},
	{"job", "batch/v1", "jobs.batch"}, {"cronjob", "batch/v1", "cronjobs.batch"}, {"replicationcontroller", "v1", "replicationcontrollers"},
}

// ValidAppName reports whether a namespace or a name can be part of an AppID.
func ValidAppName(name string) bool {
	return name != "" && len(name) <= 253 && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-.") == ""
}

// AppID identifies an app.
type AppID struct {
	Namespace string
	Kind      AppKind
	Name      string
}

// String returns NAMESPACE/KIND/NAME.
func (id AppID) String() string { return id.Namespace + "/" + id.Kind.Name + "/" + id.Name }

// ParseAppID is the inverse of String.
func ParseAppID(id string) (AppID, bool) {
	namespace, rest, _ := strings.Cut(id, "/")
	kind, name, _ := strings.Cut(rest, "/")
	for _, k := range AppKinds {
		if k.Name == kind && ValidAppName(namespace) && ValidAppName(name) {
			return AppID{Namespace: namespace, Kind: k, Name: name}, true
		}
	}
	return AppID{}, false
}
