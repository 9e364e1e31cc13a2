package appid

import "strings"

// Kind is a kind whose objects can be apps.
type Kind struct {
	// Name is the kind in lower case, and Resource its name in the store.
	Name, APIVersion, Resource string
}

// Kinds lists them all.
var Kinds = []Kind{
	{"pod", "v1", "pods"}, {"replicaset", "apps/v1", "replicasets.apps"}, {"deployment", "apps/v1", "deployments.apps"},
	{"statefulset", "apps/v1", "statefulsets.apps"}, {"daemonset", "apps/v1", "daemonsets.apps"},
	{"job", "batch/v1", "jobs.batch"}, {"cronjob", "batch/v1", "cronjobs.batch"}, {"replicationcontroller", "v1", "replicationcontrollers"},
}

// ValidName reports whether a namespace or a name can be part of an ID.
func ValidName(name string) bool {
	return name != "" && len(name) <= 253 && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-.") == ""
}

// ID identifies an app.
type ID struct {
	Namespace string
	Kind      Kind
	Name      string
}

// String returns NAMESPACE/KIND/NAME.
func (id ID) String() string { return id.Namespace + "/" + id.Kind.Name + "/" + id.Name }

// Parse is the inverse of String.
func Parse(id string) (ID, bool) {
	namespace, rest, _ := strings.Cut(id, "/")
	kind, name, _ := strings.Cut(rest, "/")
	for _, k := range Kinds {
		if k.Name == kind && ValidName(namespace) && ValidName(name) {
			return ID{Namespace: namespace, Kind: k, Name: name}, true
		}
	}
	return ID{}, false
}
