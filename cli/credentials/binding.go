package credentials

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
)

// fieldManager is the name under which the API records the writes of holt. It comes from the user agent.
const fieldManager = "holt"

var (
	roleBindings        = rbacv1.SchemeGroupVersion.WithResource("rolebindings")
	clusterRoleBindings = rbacv1.SchemeGroupVersion.WithResource("clusterrolebindings")
)

// binding is a RoleBinding. Without a namespace it is a ClusterRoleBinding, which has the same fields.
type binding struct{ rbacv1.RoleBinding }

func newBinding(g Grant, user string) binding {
	name := "holt-kubeconfig:" + strings.ReplaceAll(url.PathEscape(user), "%", "_") + ":" + g.Role
	return binding{rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: g.Namespace, Name: name},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: g.Role},
		Subjects:   []rbacv1.Subject{userSubject(user)},
	}}
}

func userSubject(user string) rbacv1.Subject {
	return rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}
}

// listBindings returns the bindings that apply in a namespace, or all bindings if namespace is empty. ClusterRoleBindings come
// last, so that users who remove their own bindings keep their widest role until the end.
func listBindings(ctx context.Context, c *client.Client, namespace string) ([]binding, error) {
	namespaced, err := list[binding](ctx, c, roleBindings, namespace)
	if err != nil {
		return nil, err
	}
	clusterWide, err := list[binding](ctx, c, clusterRoleBindings, "")
	return append(namespaced, clusterWide...), err
}

func (b binding) resource() schema.GroupVersionResource {
	if b.Namespace == "" {
		return clusterRoleBindings
	}
	return roleBindings
}

func (b binding) String() string {
	if b.Namespace == "" {
		return "clusterrolebinding/" + b.Name
	}
	return fmt.Sprintf("rolebinding/%s in the namespace %s", b.Name, b.Namespace)
}

func (b binding) includes(user string) bool { return slices.Contains(b.Subjects, userSubject(user)) }

// wasMadeFor reports whether holt kubeconfig has created the binding for the user. The name alone does not prove that,
// because someone may have applied a manifest with the same name.
func (b binding) wasMadeFor(user string) bool {
	expected := newBinding(Grant{Role: b.RoleRef.Name}, user)
	if b.Name != expected.Name || b.RoleRef != expected.RoleRef {
		return false
	}
	return slices.ContainsFunc(b.ManagedFields, func(entry metav1.ManagedFieldsEntry) bool {
		return entry.Manager == fieldManager && entry.Operation == metav1.ManagedFieldsOperationUpdate
	})
}

// ensure creates the binding, unless it was read from the cluster.
func (b binding) ensure(ctx context.Context, c *client.Client) error {
	if b.ResourceVersion != "" {
		return nil
	}
	return c.Create(ctx, b.resource(), &b.RoleBinding)
}

// remove deletes the binding. If someone has added other subjects to it, it removes only the user.
func (b binding) remove(ctx context.Context, c *client.Client, user string) error {
	b.Subjects = slices.DeleteFunc(slices.Clone(b.Subjects), func(s rbacv1.Subject) bool { return s == userSubject(user) })
	if len(b.Subjects) > 0 {
		return c.Update(ctx, b.resource(), &b.RoleBinding, "")
	}
	unchanged := &metav1.Preconditions{ResourceVersion: &b.ResourceVersion}
	return c.Delete(ctx, b.resource(), b.Namespace, b.Name, metav1.DeleteOptions{Preconditions: unchanged})
}
