package rbac

import (
	"context"
	"errors"
	"fmt"
	"iter"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

// The names under which the store keeps roles and bindings.
const (
	rolesResource           = "roles." + rbacv1.GroupName
	clusterRolesResource    = "clusterroles." + rbacv1.GroupName
	bindingsResource        = "rolebindings." + rbacv1.GroupName
	clusterBindingsResource = "clusterrolebindings." + rbacv1.GroupName
)

// Authorizer decides by roles and bindings.
type Authorizer struct{ view func() fsm.View }

// New returns an Authorizer that reads the state through view.
func New(view func() fsm.View) *Authorizer { return &Authorizer{view} }

// Authorize reports whether one of the user's rules allows the request. The reason identifies the binding that allows it,
// or explains why some of the user's bindings could not be used.
func (z *Authorizer) Authorize(_ context.Context, a auth.Attributes) (allowed bool, reason string) {
	var errs []error
	for g, err := range grants(z.view(), a.User, a.Namespace) {
		if err != nil {
			errs = append(errs, err)
			continue
		}
		for i := range g.rules {
			if allows(&g.rules[i], a) {
				return true, "RBAC: allowed by " + g.String()
			}
		}
	}
	if len(errs) > 0 {
		return false, fmt.Sprintf("RBAC: %v", utilerrors.NewAggregate(errs))
	}
	return false, ""
}

// RulesFor returns every rule that the user has in a namespace, or cluster-wide if that is empty. The rules are
// shared and must not be changed. An error says that bindings were left out because their roles are missing.
func (z *Authorizer) RulesFor(u auth.User, namespace string) ([]rbacv1.PolicyRule, error) {
	return RulesIn(z.view(), u, namespace)
}

// RulesIn is like RulesFor, but reads the given view.
func RulesIn(v fsm.View, u auth.User, namespace string) ([]rbacv1.PolicyRule, error) {
	var rules []rbacv1.PolicyRule
	var errs []error
	// A binding whose role cannot be found does not stop the search. The other rules are returned along with the errors.
	for g, err := range grants(v, u, namespace) {
		rules = append(rules, g.rules...)
		if err != nil {
			errs = append(errs, err)
		}
	}
	return rules, utilerrors.NewAggregate(errs)
}

// grant is one binding by which a user has rules.
type grant struct {
	// binding is "ClusterRoleBinding" or "RoleBinding". name is the binding's name, followed by "/" and its namespace if it
	// has one.
	binding, name string
	role          rbacv1.RoleRef
	subject       rbacv1.Subject
	// rules are the role's rules. They belong to the store, and must not be changed.
	rules []rbacv1.PolicyRule
}

// String says in Kubernetes' words who grants what to whom.
func (g grant) String() string {
	whom := g.subject.Name
	if g.subject.Kind == rbacv1.ServiceAccountKind {
		whom += "/" + g.subject.Namespace
	}
	return fmt.Sprintf("%s %q of %s %q to %s %q", g.binding, g.name, g.role.Kind, g.role.Name, g.subject.Kind, whom)
}

// grants yields the bindings that apply to the user: first the cluster-wide ones, then those of the namespace unless it is
// empty. It does so for the user name and for each group, so a binding that matches in several ways is yielded several
// times.
func grants(v fsm.View, u auth.User, namespace string) iter.Seq2[grant, error] {
	return func(yield func(grant, error) bool) {
		for key := range keysOf(u) {
			for o := range v.ByIndex(clusterBindingsResource, kinds.BySubject, key) {
				b := o.Value.(*rbacv1.ClusterRoleBinding)
				g := grant{binding: "ClusterRoleBinding", name: o.Name, role: b.RoleRef}
				if !yield(resolveGrant(v, g, b.Subjects, "", key)) {
					return
				}
			}
			if namespace == "" {
				continue
			}
			for o := range v.ByIndex(bindingsResource, kinds.BySubject, kinds.SubjectInNamespace(namespace, key)) {
				b := o.Value.(*rbacv1.RoleBinding)
				g := grant{binding: "RoleBinding", name: o.Name + "/" + o.Namespace, role: b.RoleRef}
				if !yield(resolveGrant(v, g, b.Subjects, namespace, key)) {
					return
				}
			}
		}
	}
}

// keysOf yields the index keys of the user's name and groups.
func keysOf(u auth.User) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !yield(kinds.UserKey(u.Name)) {
			return
		}
		for _, group := range u.Groups {
			if !yield(kinds.GroupKey(group)) {
				return
			}
		}
	}
}

// resolveGrant completes g with the subject that has the key, and the rules of the role.
func resolveGrant(v fsm.View, g grant, subjects []rbacv1.Subject, namespace, key string) (grant, error) {
	for _, s := range subjects {
		if kinds.SubjectKey(s, namespace) == key {
			g.subject = s
			break
		}
	}
	if g.subject.Kind == rbacv1.ServiceAccountKind && g.subject.Namespace == "" {
		g.subject.Namespace = namespace
	}
	var ok bool
	g.rules, ok = RoleRules(v, g.role, namespace)
	if !ok {
		gr := rbacv1.Resource("clusterrole")
		if g.role.Kind == "Role" {
			gr = rbacv1.Resource("role")
		}
		return g, errors.New(apierrors.NewNotFound(gr, g.role.Name).Error())
	}
	return g, nil
}

// RoleRules returns the rules of the role that a binding in the namespace refers to, and whether the role exists.
func RoleRules(v fsm.View, ref rbacv1.RoleRef, namespace string) ([]rbacv1.PolicyRule, bool) {
	if ref.Kind == "Role" {
		if o, ok := v.Get(fsm.Key{Resource: rolesResource, Namespace: namespace, Name: ref.Name}); ok && namespace != "" {
			return o.Value.(*rbacv1.Role).Rules, true
		}
		return nil, false
	}
	o, ok := v.Get(fsm.Key{Resource: clusterRolesResource, Name: ref.Name})
	if !ok {
		return nil, false
	}
	return o.Value.(*rbacv1.ClusterRole).Rules, true
}
