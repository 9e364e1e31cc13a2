package credentials

import (
	"context"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	podsecurity "k8s.io/pod-security-admission/api"

	"github.com/holt-project/holt/internal/client"
)

var (
	clusterRoles = rbacv1.SchemeGroupVersion.WithResource("clusterroles")
	namespaces   = corev1.SchemeGroupVersion.WithResource("namespaces")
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

// Plan has the changes that grant a role to a user.
type Plan struct {
	user    string
	binding binding
	// unlabeled is the namespace that needs a Pod Security level, or nil.
	unlabeled *corev1.Namespace
	// others are the user's other bindings in the scope of the grant.
	others []binding
}

// Plan checks that the role can be granted safely, and changes nothing.
func (g Grant) Plan(ctx context.Context, c *client.Client, user string) (*Plan, error) {
	role, err := readRole(ctx, c, g.Role)
	if err != nil {
		return nil, err
	}

	plan := &Plan{user: user, binding: newBinding(g, user)}
	if g.Namespace == "" {
		err = checkClusterWide(role)
	} else {
		plan.unlabeled, err = checkNamespace(ctx, c, role, g.Namespace)
	}
	if err != nil {
		return nil, err
	}

	existing, err := listBindings(ctx, c, g.Namespace)
	if err != nil {
		return nil, fmt.Errorf("look up the user's role bindings: %w", err)
	}
	for _, other := range existing {
		hasSameName := other.Namespace == plan.binding.Namespace && other.Name == plan.binding.Name
		if hasSameName && (other.RoleRef != plan.binding.RoleRef || !other.includes(user)) {
			return nil, fmt.Errorf("%s already exists, but for a different user or role; delete it, or choose another name with --user", other)
		}
		if hasSameName {
			plan.binding = other
		} else if other.includes(user) {
			plan.others = append(plan.others, other)
		}
	}
	return plan, nil
}

// checkClusterWide rejects a role that looks limited, but amounts to cluster-admin if it applies to every namespace. No
// label can prevent that, because the user could pick kube-system, or a namespace that is created later.
func checkClusterWide(role *rbacv1.ClusterRole) error {
	if !runsPods(role) || allowsEverything(role) {
		return nil
	}
	return fmt.Errorf("the role %q in all namespaces would let the user run privileged pods, and so control the whole cluster; "+
		"limit it with --namespace, or pass --role cluster-admin if that is what you want", role.Name)
}

// checkNamespace returns the namespace if it has to be labeled before the role is bound in it.
func checkNamespace(ctx context.Context, c *client.Client, role *rbacv1.ClusterRole, name string) (*corev1.Namespace, error) {
	namespace := &corev1.Namespace{}
	err := c.Get(ctx, namespaces, "", name, namespace)
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("%w; run kubectl create namespace %s", err, name)
	}
	if err != nil {
		return nil, err
	}
	level, isLabeled := namespace.Labels[podsecurity.EnforceLevelLabel]
	if level == string(podsecurity.LevelPrivileged) {
		return nil, nil
	}
	if canRelabel(role) {
		return nil, fmt.Errorf("the role %q would let the user change the Pod Security level of the namespace %s, and then run "+
			"privileged pods; pass --role admin or --role edit instead\n%s", role.Name, name, privilegedAdvice(name))
	}
	if isLabeled || !runsPods(role) {
		return nil, nil
	}
	if name == metav1.NamespaceSystem {
		return nil, fmt.Errorf("the namespace %s holds the cluster's settings and drivers, so it cannot confine a user; "+
			"choose another namespace\n%s", name, privilegedAdvice(name))
	}
	if err := checkWorkloads(ctx, c, namespace); err != nil {
		return nil, err
	}
	if err := checkServiceAccounts(ctx, c, name); err != nil {
		return nil, err
	}
	return namespace, nil
}

func privilegedAdvice(namespace string) string {
	return fmt.Sprintf("If you trust the user with root on the nodes, run this first: kubectl label --overwrite namespace %s %s=%s",
		namespace, podsecurity.EnforceLevelLabel, podsecurity.LevelPrivileged)
}

// Apply makes the changes, and reports each of them in a sentence. After an error, a new Plan continues the work.
func (p *Plan) Apply(ctx context.Context, c *client.Client, report func(string)) error {
	// Label first, so that the user never has the role without the limit.
	if p.unlabeled != nil {
		if err := enforceBaseline(ctx, c, p.unlabeled); err != nil {
			return fmt.Errorf("set the Pod Security level of the namespace %s: %w", p.unlabeled.Name, err)
		}
		report(fmt.Sprintf("The namespace %s now enforces the Pod Security level baseline, which forbids privileged pods.", p.unlabeled.Name))
	}
	// Bind before unbinding, because users may be replacing the role that lets them do this.
	if err := p.binding.ensure(ctx, c); err != nil {
		return err
	}
	report(fmt.Sprintf("Granted the role %q to %s through %s.", p.binding.RoleRef.Name, p.user, p.binding))
	for _, other := range p.others {
		if !other.wasMadeFor(p.user) {
			report(fmt.Sprintf("%s also has the role %q through %s, which holt kubeconfig did not create.", p.user, other.RoleRef.Name, other))
			continue
		}
		if err := other.remove(ctx, c, p.user); err != nil {
			return fmt.Errorf("%s still has the role %q through %s: %w", p.user, other.RoleRef.Name, other, err)
		}
		report(fmt.Sprintf("Took away the role %q, which %s had through %s.", other.RoleRef.Name, p.user, other))
	}
	return nil
}

// list returns the objects in a namespace, or all of them if namespace is empty.
func list[T any](ctx context.Context, c *client.Client, resource schema.GroupVersionResource, namespace string) ([]T, error) {
	var all struct {
		Items []T `json:"items"`
	}
	err := c.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(resource, namespace, "", "")}, &all)
	return all.Items, err
}
