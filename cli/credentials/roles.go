package credentials

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	aggregationTimeout  = 10 * time.Second
	aggregationInterval = 100 * time.Millisecond
)

// readRole waits until an aggregated role has rules. In a cluster that has just started, edit would otherwise look harmless.
func readRole(ctx context.Context, c *client.Client, name string) (*rbacv1.ClusterRole, error) {
	deadline := time.Now().Add(aggregationTimeout)
	for {
		role := &rbacv1.ClusterRole{}
		err := c.Get(ctx, clusterRoles, "", name, role)
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("%w; use cluster-admin, admin, edit, view or another role from kubectl get clusterroles", err)
		}
		if err != nil {
			return nil, fmt.Errorf("look up what the role allows: %w", err)
		}
		if role.AggregationRule == nil || len(role.Rules) > 0 {
			return role, nil
		}
		if time.Now().After(deadline) || !sleep.For(ctx, aggregationInterval) {
			return nil, fmt.Errorf("the role %q has no rules yet; first create the ClusterRoles that its aggregationRule selects", name)
		}
	}
}

// runsPods reports whether the role can create a pod, directly or through a workload, or add a container to one.
func runsPods(role *rbacv1.ClusterRole) bool {
	resources := []schema.GroupResource{corev1.Resource("pods/ephemeralcontainers"), corev1.Resource("*/ephemeralcontainers")}
	for _, workload := range workloadResources {
		resources = append(resources, workload.GroupResource())
	}
	return slices.ContainsFunc(resources, func(resource schema.GroupResource) bool {
		return allows(role, resource, "create", "update", "patch")
	})
}

// canRelabel reports whether the role can change the namespace that it is bound in, or give its user a role that can.
func canRelabel(role *rbacv1.ClusterRole) bool {
	return allows(role, namespaces.GroupResource(), "update", "patch") ||
		allows(role, rbacv1.Resource("roles"), "escalate", "bind") ||
		allows(role, clusterRoles.GroupResource(), "bind")
}

func allowsEverything(role *rbacv1.ClusterRole) bool {
	return allows(role, schema.GroupResource{Group: rbacv1.APIGroupAll, Resource: rbacv1.ResourceAll}, rbacv1.VerbAll)
}

// allows reports whether the role has one of the verbs for at least one object of the resource.
func allows(role *rbacv1.ClusterRole, resource schema.GroupResource, verbs ...string) bool {
	matches := func(list []string, values ...string) bool {
		return slices.ContainsFunc(list, func(item string) bool { return item == "*" || slices.Contains(values, item) })
	}
	return slices.ContainsFunc(role.Rules, func(rule rbacv1.PolicyRule) bool {
		return matches(rule.APIGroups, resource.Group) && matches(rule.Resources, resource.Resource) && matches(rule.Verbs, verbs...)
	})
}
