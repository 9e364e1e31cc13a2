package policy

import (
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

// Objects returns the default policy: cluster roles, their bindings, and roles in namespaces.
func Objects() []fsm.Value {
	var all []fsm.Value
	for _, r := range slices.Concat(userRoles(), systemRoles()) {
		all = append(all, r)
	}
	for _, b := range bindings() {
		all = append(all, b)
	}
	all = append(all, &rbacv1.Role{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "extension-apiserver-authentication-reader"},
		Rules:      []rbacv1.PolicyRule{named(allow(read, core, "configmaps"), "extension-apiserver-authentication")},
	})
	for _, obj := range all {
		obj.SetAnnotations(map[string]string{rbacv1.AutoUpdateAnnotationKey: "true"})
		labels := obj.GetLabels()
		if labels == nil {
			labels = map[string]string{}
		}
		labels["kubernetes.io/bootstrapping"] = "rbac-defaults"
		obj.SetLabels(labels)
	}
	return all
}

func clusterRole(name string, rules ...rbacv1.PolicyRule) *rbacv1.ClusterRole {
	return &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: name}, Rules: rules}
}

// aggregateTo returns the label that adds a role's rules to the given aggregated role.
func aggregateTo(role string) map[string]string {
	return map[string]string{rbacv1.GroupName + "/aggregate-to-" + role: "true"}
}

// aggregatedRole returns a role that gets the rules of all roles labeled for it. If partOf is set, it is aggregated into
// that role in turn.
func aggregatedRole(name, partOf string) *rbacv1.ClusterRole {
	r := clusterRole(name)
	r.AggregationRule = &rbacv1.AggregationRule{ClusterRoleSelectors: []metav1.LabelSelector{{MatchLabels: aggregateTo(name)}}}
	if partOf != "" {
		r.Labels = aggregateTo(partOf)
	}
	return r
}

func aggregatedInto(of string, rules ...rbacv1.PolicyRule) *rbacv1.ClusterRole {
	r := clusterRole("system:aggregate-to-"+of, rules...)
	r.Labels = aggregateTo(of)
	return r
}

// userRoles are the roles to give to people.
func userRoles() []*rbacv1.ClusterRole {
	return []*rbacv1.ClusterRole{
		clusterRole("cluster-admin", allow(anyVerb, anyGroup, "*"), paths(anyVerb, "*")),
		aggregatedRole("admin", ""),
		aggregatedRole("edit", "admin"),
		aggregatedRole("view", "edit"),
		aggregatedInto("admin", allow(create, authorization, "localsubjectaccessreviews"), allow(readWrite, rbac, "roles", "rolebindings"),
			allow(write, gatewayAPI, "gateways", "referencegrants")),
		aggregatedInto("edit", editing()...),
		aggregatedInto("view", viewing()...),
	}
}

// bindings returns the default ClusterRoleBindings.
func bindings() []*rbacv1.ClusterRoleBinding {
	bind := func(role string, groups ...string) *rbacv1.ClusterRoleBinding {
		b := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: role},
			RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role}}
		for _, g := range groups {
			b.Subjects = append(b.Subjects, rbacv1.Subject{Kind: rbacv1.GroupKind, APIGroup: rbacv1.GroupName, Name: g})
		}
		return b
	}
	return []*rbacv1.ClusterRoleBinding{
		bind("cluster-admin", auth.AdminGroup),
		bind("system:monitoring", "system:monitoring"),
		bind("system:discovery", auth.AuthenticatedGroup),
		bind("system:basic-user", auth.AuthenticatedGroup),
		bind("system:public-info-viewer", auth.AuthenticatedGroup, auth.UnauthenticatedGroup),
		bind("system:node"), // no subjects: unlike the node authorizer, this role cannot tell nodes apart
		bind("system:service-account-issuer-discovery", auth.ServiceAccountsGroup),
		bind("system:cluster-trust-bundle-discovery", auth.ServiceAccountsGroup),
	}
}
