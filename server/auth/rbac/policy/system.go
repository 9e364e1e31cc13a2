package policy

import (
	certificatesv1 "k8s.io/api/certificates/v1"
	certificatesv1beta1 "k8s.io/api/certificates/v1beta1"
	rbacv1 "k8s.io/api/rbac/v1"
)

var healthPaths = []string{"/livez", "/readyz", "/healthz"}

// systemRoles are those whose names begin with "system:".
func systemRoles() []*rbacv1.ClusterRole {
	discoveryPaths := append([]string{"/version", "/version/", "/openapi", "/openapi/*", "/api", "/api/*", "/apis", "/apis/*"}, healthPaths...)
	monitored := append([]string{"/metrics", "/metrics/slis", "/livez/*", "/readyz/*", "/healthz/*"}, healthPaths...)
	public := append([]string{"/version", "/version/"}, healthPaths...)
	return []*rbacv1.ClusterRole{
		clusterRole("system:discovery", paths(get, discoveryPaths...)),
		clusterRole("system:monitoring", paths(get, monitored...), allow(get, core, "nodes/metrics")),
		clusterRole("system:public-info-viewer", paths(get, public...)),
		clusterRole("system:basic-user",
			allow(create, authorization, "selfsubjectaccessreviews", "selfsubjectrulesreviews"),
			allow(create, authentication, "selfsubjectreviews")),
		clusterRole("system:auth-delegator", delegationRules()...),
		clusterRole("system:service-account-issuer-discovery", paths(get, "/.well-known/openid-configuration",
			"/.well-known/openid-configuration/", "/openid/v1/jwks", "/openid/v1/jwks/")),
		clusterRole("system:node", nodeRules()...),
		clusterRole("system:node-problem-detector", allow(get, core, "nodes"), allow([]string{"patch"}, core, "nodes/status"), recordEvents()),
		clusterRole("system:node-proxier",
			allow(follow, core, "services", "endpoints"), allow(read, core, "nodes"), recordEvents(),
			allow(follow, networking, "servicecidrs"), allow(follow, discovery, "endpointslices")),
		clusterRole("system:kubelet-api-admin",
			allow(read, core, "nodes"), allow([]string{"proxy"}, core, "nodes"),
			allow(anyVerb, core, "nodes/proxy", "nodes/metrics", "nodes/stats", "nodes/log"),
			allow(anyVerb, core, "nodes/pods", "nodes/healthz", "nodes/configz")),
		clusterRole("system:persistent-volume-provisioner",
			allow([]string{"get", "list", "watch", "create", "delete"}, core, "persistentvolumes"),
			allow([]string{"get", "list", "watch", "update"}, core, "persistentvolumeclaims"),
			allow(read, storage, "storageclasses"), allow([]string{"watch"}, core, "events"), recordEvents()),
		clusterRole("system:volume-scheduler", allow(readChange, core, "persistentvolumes"), allow(read, storage, "storageclasses"),
			allow(readChange, core, "persistentvolumeclaims")),
		clusterRole("system:kube-scheduler", schedulerRules()...),
		clusterRole("system:node-bootstrapper", allow([]string{"create", "get", "list", "watch"}, certificates, "certificatesigningrequests")),
		clusterRole("system:cluster-trust-bundle-discovery", allow(read, certificates, "clustertrustbundles")),
		approver("legacy-unknown-approver", certificatesv1beta1.LegacyUnknownSignerName),
		approver("kubelet-serving-approver", certificatesv1.KubeletServingSignerName),
		approver("kube-apiserver-client-approver", certificatesv1.KubeAPIServerClientSignerName),
		approver("kube-apiserver-client-kubelet-approver", certificatesv1.KubeAPIServerClientKubeletSignerName),
	}
}

// approver may approve requests for certificates of one signer.
func approver(name, signer string) *rbacv1.ClusterRole {
	return clusterRole("system:certificates.k8s.io:"+name, named(allow([]string{"approve"}, certificates, "signers"), signer))
}

// delegationRules returns the rules for a server that delegates authentication and authorization to the cluster.
func delegationRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		allow(create, authentication, "tokenreviews"), allow(create, authorization, "subjectaccessreviews"),
	}
}

// nodeRules returns what a node needs, without limiting it to its own objects.
func nodeRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		allow(create, authentication, "tokenreviews"),
		allow(create, authorization, "subjectaccessreviews", "localsubjectaccessreviews"),
		allow(read, core, "services"),
		allow([]string{"create", "get", "list", "watch"}, core, "nodes"),
		allow(change, core, "nodes/status"),
		allow(change, core, "nodes"),
		allow([]string{"create", "update", "patch"}, events, "events"),
		allow(read, core, "pods"),
		allow([]string{"create", "delete"}, core, "pods"),
		allow(change, core, "pods/status"),
		allow(create, core, "pods/eviction"),
		allow(read, core, "secrets", "configmaps"),
		allow(get, core, "persistentvolumeclaims", "persistentvolumes"),
		allow(get, core, "endpoints"),
		allow([]string{"create", "get", "list", "watch"}, certificates, "certificatesigningrequests"),
		allow([]string{"get", "create", "update", "patch", "delete"}, coordination, "leases"),
		allow(get, storage, "volumeattachments"),
		allow(create, core, "serviceaccounts/token"),
		allow([]string{"get", "update", "patch"}, core, "persistentvolumeclaims/status"),
		allow(read, storage, "csidrivers"),
		allow([]string{"get", "create", "update", "patch", "delete"}, storage, "csinodes"),
		allow(read, nodes, "runtimeclasses"),
		allow(get, dynamic, "resourceclaims"),
		allow([]string{"deletecollection"}, dynamic, "resourceslices"),
		allow(read, certificates, "clustertrustbundles"),
		allow(get, core, "serviceaccounts"),
	}
}

// schedulerRules returns what a custom scheduler needs.
func schedulerRules() []rbacv1.PolicyRule {
	rules := []rbacv1.PolicyRule{
		recordEvents(),
		allow(create, coordination, "leases"),
		named(allow([]string{"get", "update", "list", "watch"}, coordination, "leases"), "kube-scheduler"),
		allow(read, core, "nodes"),
		allow([]string{"get", "list", "watch", "delete"}, core, "pods"),
		allow(create, core, "pods/binding", "bindings"),
		allow([]string{"patch", "update"}, core, "pods/status"),
		allow(read, core, "services", "replicationcontrollers"),
		allow(read, []string{"apps", "extensions"}, "replicasets"),
		allow(read, apps, "statefulsets"),
		allow(read, disruption, "poddisruptionbudgets"),
		allow(read, core, "persistentvolumeclaims", "persistentvolumes"),
		allow(read, storage, "csinodes"),
		allow(read, storage, "volumeattachments"),
		allow(read, core, "namespaces"),
		allow(read, storage, "csidrivers"),
		allow(read, storage, "csistoragecapacities"),
		allow(read, dynamic, "deviceclasses"),
		allow(readChange, dynamic, "resourceclaims"),
		allow(readChange, dynamic, "resourceclaims/status"),
		allow([]string{"update"}, core, "pods/finalizers"),
		allow(read, dynamic, "resourceslices"),
		allow([]string{"create", "delete"}, dynamic, "resourceclaims"),
		allow(read, dynamic, "devicetaintrules"),
		allow(change, dynamic, "resourceclaims/binding"),
	}
	return append(rules, delegationRules()...)
}
