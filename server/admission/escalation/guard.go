package escalation

import (
	"context"
	"errors"
	"fmt"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rbac"
)

// all matches every verb, group, version, resource or URL.
const all = "*"

// authorizer decides whether a user may escalate or bind. It is the same authorizer that decides all requests.
type authorizer interface {
	Authorize(ctx context.Context, a auth.Attributes) (allowed bool, reason string)
}

// Guard returns the step that keeps users from granting permissions that they do not hold. Writing a role that exceeds the
// user's own rules requires the verb "escalate", and binding such a role requires the verb "bind".
func Guard(authz authorizer) admission.Step {
	g := guard{authz}
	return func(ctx context.Context, a *admission.Attributes) error {
		if a.Operation == admission.Delete || a.Subresource != "" || a.User.Privileged() || changesOnlyGCFields(a) {
			return nil
		}
		switch obj := a.Object.(type) {
		case *rbacv1.Role:
			return g.role(ctx, a, obj.Rules)
		case *rbacv1.ClusterRole:
			return g.clusterRole(ctx, a, obj)
		case *rbacv1.RoleBinding:
			return g.binding(ctx, a, obj.RoleRef)
		case *rbacv1.ClusterRoleBinding:
			return g.binding(ctx, a, obj.RoleRef)
		}
		return nil
	}
}

type guard struct{ authz authorizer }

// changesOnlyGCFields reports whether an update changes only the fields that garbage collection uses, such as owner
// references and finalizers. The garbage collector must be able to delete roles that it could not grant.
func changesOnlyGCFields(a *admission.Attributes) bool {
	if a.Old == nil {
		return false
	}
	same := a.Object.DeepCopyObject().(fsm.Value)
	same.SetOwnerReferences(a.Old.GetOwnerReferences())
	same.SetFinalizers(a.Old.GetFinalizers())
	same.SetManagedFields(a.Old.GetManagedFields())
	same.SetResourceVersion(a.Old.GetResourceVersion())
	same.GetObjectKind().SetGroupVersionKind(a.Old.GetObjectKind().GroupVersionKind())
	return equality.Semantic.DeepEqual(same, a.Old)
}

func (g guard) role(ctx context.Context, a *admission.Attributes, rules []rbacv1.PolicyRule) error {
	if g.mayEscalate(ctx, a) {
		return nil
	}
	return forbidOnError(a, checkHeld(a, rules))
}

// fullAuthority holds the rules that allow everything.
var fullAuthority = []rbacv1.PolicyRule{
	{Verbs: []string{all}, APIGroups: []string{all}, Resources: []string{all}},
	{Verbs: []string{all}, NonResourceURLs: []string{all}},
}

// clusterRole is like role, but also requires full authority if the role is or was aggregated, because an aggregated role
// can end up with any rule.
func (g guard) clusterRole(ctx context.Context, a *admission.Attributes, role *rbacv1.ClusterRole) error {
	// After a denial, the checks below decide.
	if g.mayEscalate(ctx, a) {
		return nil
	}
	if err := checkHeld(a, role.Rules); err != nil {
		return forbidOnError(a, err)
	}
	old, _ := a.Old.(*rbacv1.ClusterRole)
	if (isAggregated(role) || isAggregated(old)) && checkHeld(a, fullAuthority) != nil {
		return forbidOnError(a, errors.New("must have cluster-admin privileges to use the aggregationRule"))
	}
	return nil
}

func isAggregated(role *rbacv1.ClusterRole) bool {
	return role != nil && role.AggregationRule != nil && len(role.AggregationRule.ClusterRoleSelectors) > 0
}

// mayEscalate reports whether the user has the verb "escalate" on the role. A role that is being created is checked without
// a name.
func (g guard) mayEscalate(ctx context.Context, a *admission.Attributes) bool {
	name := a.Name
	if a.Operation == admission.Create {
		name = ""
	}
	ok, _ := g.authz.Authorize(ctx, auth.Attributes{
		User: a.User, Verb: "escalate", Group: rbacv1.GroupName, Version: all, Resource: a.Kind.Resource,
		Namespace: a.Namespace, Name: name, ResourceRequest: true,
	})
	return ok
}

func (g guard) binding(ctx context.Context, a *admission.Attributes, ref rbacv1.RoleRef) error {
	resources := map[string]string{"Role": "roles", "ClusterRole": "clusterroles"}
	resource, known := resources[ref.Kind]
	if !known {
		return nil // validation rejects it
	}
	mayBind, _ := g.authz.Authorize(ctx, auth.Attributes{
		User: a.User, Verb: "bind", Group: ref.APIGroup, Version: all, Resource: resource,
		Namespace: a.Namespace, Name: ref.Name, ResourceRequest: true,
	})
	if mayBind {
		return nil
	}
	rules, found := rbac.RoleRules(a.View, ref, a.Namespace)
	if !found {
		return apierrors.NewNotFound(rbacv1.Resource(resource), ref.Name)
	}
	return forbidOnError(a, checkHeld(a, rules))
}

// checkHeld returns nil if the user holds all of the rules. Otherwise it lists the missing ones, in Kubernetes' words.
func checkHeld(a *admission.Attributes, rules []rbacv1.PolicyRule) error {
	// After an error, own still has the rules that could be resolved. The error only matters if those are not enough.
	own, err := rbac.RulesIn(a.View, a.User, a.Namespace)
	missing := rbac.Missing(own, rules)
	if len(missing) == 0 {
		return nil
	}
	text := fmt.Sprintf("user %q (groups=%q) is attempting to grant RBAC permissions not currently held:\n%s",
		a.User.Name, a.User.Groups, rbac.Describe(missing))
	if err != nil {
		text += fmt.Sprintf("; resolution errors: %v", []error{err})
	}
	return errors.New(text)
}

func forbidOnError(a *admission.Attributes, err error) error {
	if err == nil {
		return nil
	}
	return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, err)
}
