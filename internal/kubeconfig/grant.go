package kubeconfig

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
)

// Grant is a ClusterRole for a user. Without a Namespace it applies to the whole cluster.
type Grant struct{ Role, Namespace string }

// Validate rejects names that no object can have. Both names may be empty.
func (g Grant) Validate() error {
	if len(content.IsPathSegmentName(g.Role)) > 0 {
		return fmt.Errorf("invalid --role %q; use the name of a ClusterRole, such as cluster-admin, admin, edit or view", g.Role)
	}
	if g.Namespace != "" && len(content.IsDNS1123Label(g.Namespace)) > 0 {
		return fmt.Errorf("--namespace %q is not a valid name", g.Namespace)
	}
	return nil
}

// Bind gives the role to the user, and returns the binding as KIND/NAME. It is safe to call again.
// The name is meaningless if there is an error.
func (g Grant) Bind(ctx context.Context, c *client.Client, user string) (string, error) {
	// Look the role up first, because the API would accept a binding to a role that does not exist.
	err := c.Get(ctx, rbacv1.SchemeGroupVersion.WithResource("clusterroles"), "", g.Role, &rbacv1.ClusterRole{})
	if apierrors.IsNotFound(err) {
		return "", fmt.Errorf("%w; use cluster-admin, admin, edit, view or another role from kubectl get clusterroles", err)
	}
	if err != nil && !apierrors.IsForbidden(err) { // a user may be allowed to bind a role without being allowed to read it
		return "", err
	}

	kind := "rolebinding"
	if g.Namespace == "" {
		kind = "clusterrolebinding" // it has the same fields
	}
	bindings := rbacv1.SchemeGroupVersion.WithResource(kind + "s")
	name := "holt-kubeconfig:" + strings.ReplaceAll(url.PathEscape(user), "%", "_") + ":" + g.Role
	role := rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: g.Role}
	subject := rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}
	err = c.Create(ctx, bindings, &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: g.Namespace, Name: name},
		RoleRef:    role,
		Subjects:   []rbacv1.Subject{subject},
	})
	switch {
	case apierrors.IsNotFound(err):
		err = fmt.Errorf("%w; run kubectl create namespace %s", err, g.Namespace)
	case apierrors.IsAlreadyExists(err):
		// An existing binding counts as success if it gives this role to this user.
		var existing rbacv1.RoleBinding
		err = c.Get(ctx, bindings, g.Namespace, name, &existing)
		if err == nil && (existing.RoleRef != role || !slices.Contains(existing.Subjects, subject)) {
			err = fmt.Errorf("the %s %s already exists, but for a different user or role; delete it, or choose another name with --user", kind, name)
		}
	}
	return kind + "/" + name, err
}
