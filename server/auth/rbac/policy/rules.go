package policy

import (
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
)

// The API groups of rules.
var (
	core           = []string{""}
	anyGroup       = []string{"*"}
	apps           = []string{"apps"}
	authentication = []string{"authentication.k8s.io"}
	authorization  = []string{"authorization.k8s.io"}
	autoscaling    = []string{"autoscaling"}
	batch          = []string{"batch"}
	certificates   = []string{"certificates.k8s.io"}
	coordination   = []string{"coordination.k8s.io"}
	discovery      = []string{"discovery.k8s.io"}
	disruption     = []string{"policy"}
	dynamic        = []string{"resource.k8s.io"}
	events         = []string{"", "events.k8s.io"}
	extensions     = []string{"extensions"}
	gatewayAPI     = []string{"gateway.networking.k8s.io"}
	images         = []string{"images.holt.dev"}
	metrics        = []string{"metrics.k8s.io"}
	networking     = []string{"networking.k8s.io"}
	nodes          = []string{"node.k8s.io"}
	rbac           = []string{rbacv1.GroupName}
	storage        = []string{"storage.k8s.io"}
)

// The verbs of rules.
var (
	anyVerb    = []string{"*"}
	get        = []string{"get"}
	create     = []string{"create"}
	change     = []string{"update", "patch"}
	follow     = []string{"list", "watch"}
	read       = []string{"get", "list", "watch"}
	readChange = []string{"get", "list", "watch", "update", "patch"}
	write      = []string{"create", "update", "patch", "delete", "deletecollection"}
	readWrite  = []string{"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"}
)

// allow makes a rule. Its lists are sorted, as in Kubernetes, so that people can compare.
func allow(verbs, groups []string, resources ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{Verbs: sorted(verbs), APIGroups: sorted(groups), Resources: sorted(resources)}
}

func sorted(list []string) []string { return slices.Sorted(slices.Values(list)) }

func named(rule rbacv1.PolicyRule, names ...string) rbacv1.PolicyRule {
	rule.ResourceNames = names
	return rule
}

func paths(verbs []string, urls ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{Verbs: verbs, NonResourceURLs: sorted(urls)}
}

// recordEvents is the rule for a component that reports Events.
func recordEvents() rbacv1.PolicyRule {
	return allow([]string{"create", "patch", "update"}, events, "events")
}

// viewing returns what a viewer of a namespace may do.
func viewing() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		allow(read, core, "pods", "replicationcontrollers", "replicationcontrollers/scale", "serviceaccounts", "services",
			"services/status", "endpoints", "persistentvolumeclaims", "persistentvolumeclaims/status", "configmaps"),
		allow(read, core, "limitranges", "resourcequotas", "bindings", "pods/status", "resourcequotas/status",
			"namespaces/status", "replicationcontrollers/status", "pods/log"),
		allow(read, core, "namespaces"), // the namespace itself
		allow(read, events, "events"),
		allow(read, discovery, "endpointslices"),
		allow(read, apps, "controllerrevisions", "statefulsets", "statefulsets/status", "statefulsets/scale", "daemonsets",
			"daemonsets/status", "deployments", "deployments/status", "deployments/scale", "replicasets",
			"replicasets/status", "replicasets/scale"),
		allow(read, autoscaling, "horizontalpodautoscalers", "horizontalpodautoscalers/status"),
		allow(read, batch, "jobs", "cronjobs", "cronjobs/status", "jobs/status"),
		allow(read, extensions, "daemonsets", "daemonsets/status", "deployments", "deployments/scale", "deployments/status",
			"ingresses", "ingresses/status", "replicasets", "replicasets/scale", "replicasets/status",
			"replicationcontrollers/scale", "networkpolicies"),
		allow(read, disruption, "poddisruptionbudgets", "poddisruptionbudgets/status"),
		allow(read, networking, "networkpolicies", "ingresses", "ingresses/status"),
		allow(read, gatewayAPI, "gateways", "httproutes", "grpcroutes", "tlsroutes", "referencegrants", "backendtlspolicies"),
		allow(follow, images, "imagetags"), // get would pull the image
		allow(read, images, "imagemanifests"),
		allow(read, dynamic, "resourceclaims", "resourceclaims/status", "resourceclaimtemplates"),
		allow(read, metrics, "pods"), // kubectl top pods
	}
}

// editing returns what an editor of a namespace may do in addition to viewing: everything except granting permissions and
// changing the namespace's limits.
func editing() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		allow(read, core, "pods/attach", "pods/proxy", "pods/exec", "pods/portforward", "secrets", "services/proxy"),
		allow([]string{"impersonate"}, core, "serviceaccounts"),
		allow(write, core, "pods", "pods/attach", "pods/proxy", "pods/exec", "pods/portforward"),
		allow(create, core, "pods/eviction"),
		allow(write, core, "replicationcontrollers", "replicationcontrollers/scale", "serviceaccounts", "services",
			"services/proxy", "persistentvolumeclaims", "configmaps", "secrets"),
		allow(create, core, "serviceaccounts/token"),
		allow(write, events, "events"),
		allow(write, apps, "statefulsets", "statefulsets/scale", "daemonsets", "deployments", "deployments/scale",
			"deployments/rollback", "replicasets", "replicasets/scale"),
		allow(write, autoscaling, "horizontalpodautoscalers"),
		allow(write, batch, "jobs", "cronjobs"),
		allow(write, extensions, "daemonsets", "deployments", "deployments/scale", "deployments/rollback", "ingresses",
			"replicasets", "replicasets/scale", "replicationcontrollers/scale", "networkpolicies"),
		allow(write, disruption, "poddisruptionbudgets"),
		allow(write, networking, "networkpolicies", "ingresses"),
		allow(readWrite, coordination, "leases"),
		allow(write, gatewayAPI, "httproutes", "grpcroutes", "tlsroutes", "backendtlspolicies"),
		allow(readWrite, images, "imagetags", "imagemanifests"),
		allow(write, dynamic, "resourceclaims", "resourceclaimtemplates"),
	}
}
