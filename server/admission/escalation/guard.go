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

// asker is who Guard asks whether a user may escalate or bind: the authorizer of all requests.
type asker interface {
	Authorize(ctx context.Context, a auth.Attributes) (allowed bool, reason string)
}

// Guard keeps users from granting what they do not have: neither by a role that says more than their own rules, unless
// they may "escalate" it, nor by a binding to such a role, unless they may "bind" it.
func Guard(authz asker) admission.Step {
	g := guard{authz}
	return func(ctx context.Context, a *admission.Attributes) error {
		if a.Operation == admission.Delete || a.Subresource != "" || a.User.Privileged() || onlyCollectable(a) {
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

type guard struct{ authz asker }

// onlyCollectable reports whether an update changes nothing but what the garbage collector goes by. It may delete what
// it could not grant.
func onlyCollectable(a *admission.Attributes) bool {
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
	return refused(a, held(a, rules))
}

// fullAuthority is every rule there can be.
var fullAuthority = []rbacv1.PolicyRule{
	{Verbs: []string{all}, APIGroups: []string{all}, Resources: []string{all}},
	{Verbs: []string{all}, NonResourceURLs: []string{all}},
}

// clusterRole also refuses a role that collects others' rules, or did: it may come to say anything.
func (g guard) clusterRole(ctx context.Context, a *admission.Attributes, role *rbacv1.ClusterRole) error {
	if g.mayEscalate(ctx, a) {
		return nil
	}
	if err := held(a, role.Rules); err != nil {
		return refused(a, err)
	}
	old, _ := a.Old.(*rbacv1.ClusterRole)
	if (collects(role) || collects(old)) && held(a, fullAuthority) != nil {
		return refused(a, errors.New("must have cluster-admin privileges to use the aggregationRule"))
	}
	return nil
}

func collects(role *rbacv1.ClusterRole) bool {
	return role != nil && role.AggregationRule != nil && len(role.AggregationRule.ClusterRoleSelectors) > 0
}

// mayEscalate asks about the role by its name, which one that is created does not have yet.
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
		return nil // validation refuses it
	}
	if ok, _ := g.authz.Authorize(ctx, auth.Attributes{
		User: a.User, Verb: "bind", Group: ref.APIGroup, Version: all, Resource: resource,
		Namespace: a.Namespace, Name: ref.Name, ResourceRequest: true,
	}); ok {
		return nil
	}
	rules, found := rbac.RoleRules(a.View, ref, a.Namespace)
	if !found {
		return apierrors.NewNotFound(rbacv1.Resource(resource), ref.Name)
	}
	return refused(a, held(a, rules))
}

// held returns what the user of a lacks of some rules, in Kubernetes' words; nil is nothing.
func held(a *admission.Attributes, rules []rbacv1.PolicyRule) error {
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

func refused(a *admission.Attributes, err error) error {
	if err == nil {
		return nil
	}
	return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, err)
}
