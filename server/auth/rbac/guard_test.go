package rbac_test

import (
	"context"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/admission/escalation"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
)

// grantors is a policy with users who may write roles and bindings, and hold more or less themselves.
var grantors = append([]string{
	`{kind: ClusterRole, metadata: {name: escalator}, rules: [{apiGroups: [rbac.authorization.k8s.io], resources: [roles, clusterroles], verbs: [escalate], resourceNames: [mine]}]}`,
	`{kind: ClusterRole, metadata: {name: binder}, rules: [{apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], verbs: [bind], resourceNames: [everything]}]}`,
	`{kind: ClusterRoleBinding, metadata: {name: escalators}, roleRef: {kind: ClusterRole, name: escalator}, subjects: [{kind: User, name: esc}]}`,
	`{kind: RoleBinding, metadata: {name: binders, namespace: a}, roleRef: {kind: ClusterRole, name: binder}, subjects: [{kind: User, name: bin}]}`,
}, policy...)

const (
	newReader  = `{kind: Role, metadata: {name: mine, namespace: a}, rules: [{apiGroups: [""], resources: [pods], verbs: [get, list]}]}`
	newWriter  = `{kind: Role, metadata: {name: mine, namespace: a}, rules: [{apiGroups: [""], resources: [pods, secrets], verbs: [get, delete]}]}`
	newCluster = `{kind: ClusterRole, metadata: {name: mine}, rules: [{nonResourceURLs: [/x, /y], verbs: [get]}]}`
	collecting = `{kind: ClusterRole, metadata: {name: mine}, aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}}`
	toReader   = `{kind: RoleBinding, metadata: {name: x, namespace: a}, roleRef: {kind: ClusterRole, name: reader}, subjects: [{kind: User, name: z}]}`
	toAll      = `{kind: RoleBinding, metadata: {name: x, namespace: a}, roleRef: {kind: ClusterRole, name: everything}, subjects: [{kind: User, name: z}]}`
	toAllWide  = `{kind: ClusterRoleBinding, metadata: {name: x}, roleRef: {kind: ClusterRole, name: everything}}`
	toNothing  = `{kind: RoleBinding, metadata: {name: x, namespace: a}, roleRef: {kind: Role, name: gone}}`
)

func TestGuard(t *testing.T) {
	s := newState(t)
	s.apply(manifests(t, grantors...)...)
	guard := escalation.Guard(auth.NewAuthorizer(s.store.View, rbac.New(s.store.View)))
	named := func(name string, groups ...string) auth.User { return auth.User{Name: name, Groups: groups} }
	for _, c := range []struct {
		name     string
		user     auth.User
		old, new string
		want     string
	}{
		{"role that is held", named("rita"), "", newReader, ""},
		{"role that is held in the namespace", named("bob"), "", newReader, ""},
		{"role that is not held", named("rita", "g"), "", newWriter, `roles.rbac.authorization.k8s.io "mine" is forbidden: user "rita" (groups=["g"]) is attempting to grant RBAC permissions not currently held:
{APIGroups:[""], Resources:["pods"], Verbs:["delete"]}
{APIGroups:[""], Resources:["secrets"], Verbs:["get" "delete"]}`},
		{"role that is not held, by an administrator", named("x", auth.AdminGroup), "", newWriter, ""},
		{"role that is not held, by somebody with all rules", named("x", "roots"), "", newWriter, ""},
		{"escalation of a new role", named("esc"), "", newWriter, "is attempting to grant"},
		{"escalation", named("esc"), newReader, newWriter, ""},
		{"update that grants", named("rita"), newReader, newWriter, "is attempting to grant"},
		{"update that grants nothing", named("eve"), newWriter, strings.Replace(newWriter, "namespace: a", "namespace: a, finalizers: [a.b/c]", 1), ""},
		{"update of labels of what is not held", named("eve"), newWriter, strings.Replace(newWriter, "namespace: a", "namespace: a, labels: {a: b}", 1), "is attempting to grant"},
		{"URLs", named("bob"), "", newCluster, `clusterroles.rbac.authorization.k8s.io "mine" is forbidden: user "bob" (groups=[]) is attempting to grant RBAC permissions not currently held:
{NonResourceURLs:["/x"], Verbs:["get"]}
{NonResourceURLs:["/y"], Verbs:["get"]}`},
		{"aggregation", named("rita"), "", collecting, `clusterroles.rbac.authorization.k8s.io "mine" is forbidden: must have cluster-admin privileges to use the aggregationRule`},
		{"aggregation that was", named("rita"), collecting, `{kind: ClusterRole, metadata: {name: mine}}`, "must have cluster-admin privileges"},
		{"aggregation by somebody with all rules", named("x", "roots"), "", collecting, ""},

		{"binding to what is held", named("bob"), "", toReader, ""},
		{"binding to what is not held", named("eve"), "", toReader, `rolebindings.rbac.authorization.k8s.io "x" is forbidden: user "eve" (groups=[]) is attempting to grant RBAC permissions not currently held:
{APIGroups:[""], Resources:["pods"], Verbs:["get" "list"]}
{APIGroups:[""], Resources:["pods/log"], Verbs:["get" "list"]}`},
		{"bind", named("bin"), "", toAll, ""},
		{"bind elsewhere", named("bin"), "", strings.Replace(toAll, "namespace: a", "namespace: b", 1), "is attempting to grant"},
		{"bind everywhere", named("bin"), "", toAllWide, "is attempting to grant"},
		{"bind another role", named("bin"), "", toReader, "is attempting to grant"},
		{"new subject", named("eve"), toReader, strings.Replace(toReader, "name: z", "name: eve", 1), "is attempting to grant"},
		{"missing role", named("bob"), "", toNothing, `roles.rbac.authorization.k8s.io "gone" not found`},
		{"missing roles of one's own", named("bob"), "", strings.Replace(toAll, "namespace: a", "namespace: b", 1),
			`; resolution errors: [role.rbac.authorization.k8s.io "gone" not found]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			obj := manifests(t, c.new)[0]
			k := s.kinds.Of(obj)
			if k.Default != nil {
				k.Default(obj)
			}
			a := &admission.Attributes{User: c.user, Operation: admission.Create, Kind: k, Namespace: obj.GetNamespace(),
				Name: obj.GetName(), Object: obj, View: s.store.View()}
			if c.old != "" {
				a.Operation = admission.Update
				a.Old = manifests(t, c.old)[0]
				if k.Default != nil {
					k.Default(a.Old)
				}
			}
			err := guard(context.Background(), a)
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
	a := &admission.Attributes{User: named("eve"), Operation: admission.Delete, Kind: s.kinds.Of(&rbacv1.Role{}), View: s.store.View()}
	if err := guard(context.Background(), a); err != nil {
		t.Error(err)
	}
}
