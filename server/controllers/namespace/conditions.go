package namespace

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// remaining is what is still in a namespace: how many objects of each resource, and how many each finalizer holds.
type remaining struct {
	resources, finalizers map[string]int
	// remote says what other API servers still have.
	remote error
}

func (r *remaining) add(o *fsm.Object) {
	if r.resources == nil {
		r.resources = map[string]int{}
		r.finalizers = map[string]int{}
	}
	r.resources[qualified(kinds.PublicName(o.Resource))]++
	for _, f := range o.Value.GetFinalizers() {
		r.finalizers[f]++
	}
}

// qualified is a resource's name with its group behind a dot, also when that is empty, as Kubernetes prints it here.
func qualified(resource string) string {
	if strings.Contains(resource, ".") {
		return resource
	}
	return resource + "."
}

// conditions are those of Kubernetes, in its order. The first two cannot fail here: there is nothing to discover.
func (r remaining) conditions(namespace string) []corev1.NamespaceCondition {
	return []corev1.NamespaceCondition{
		condition(corev1.NamespaceDeletionDiscoveryFailure, "ResourcesDiscovered", "All resources successfully discovered", "", ""),
		condition(corev1.NamespaceDeletionGVParsingFailure, "ParsedGroupVersions", "All legacy kube types successfully parsed", "", ""),
		condition(corev1.NamespaceDeletionContentFailure,
			"ContentDeleted", "All content successfully deleted, may be waiting on finalization",
			"ContentDeletionFailed", r.failure(namespace)),
		condition(corev1.NamespaceContentRemaining, "ContentRemoved", "All content successfully removed",
			"SomeResourcesRemain", listed("Some resources are remaining: ", r.resources, "%s has %d resource instances")),
		condition(corev1.NamespaceFinalizersRemaining, "ContentHasNoFinalizers", "All content-preserving finalizers finished",
			"SomeFinalizersRemain", listed("Some content in the namespace has finalizers remaining: ", r.finalizers,
				"%s in %d resource instances")),
	}
}

// failure says why not everything is being deleted yet: pods go before anything else does.
func (r remaining) failure(namespace string) string {
	if r.remote != nil {
		return r.remote.Error()
	}
	if r.resources[qualified(pods)] == 0 {
		return ""
	}
	return fmt.Sprintf("Failed to delete all resource types, 1 remaining: unexpected items still remain in namespace: %s "+
		"for gvr: /v1, Resource=pods", namespace)
}

// listed is a sentence of counts, by name; empty without any.
func listed(begin string, counts map[string]int, format string) string {
	if len(counts) == 0 {
		return ""
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf(format, name, counts[name]))
	}
	return begin + strings.Join(parts, ", ")
}

// condition is true with the trouble, if there is one.
func condition(kind corev1.NamespaceConditionType, reason, message, badReason, trouble string) corev1.NamespaceCondition {
	c := corev1.NamespaceCondition{Type: kind, Status: corev1.ConditionFalse, Reason: reason, Message: message}
	if trouble != "" {
		c.Status = corev1.ConditionTrue
		c.Reason = badReason
		c.Message = trouble
	}
	return c
}

// explain notes in the status what keeps the namespace. Conditions of others stay.
func explain(p *controllers.Plan, ns *corev1.Namespace, left remaining, now time.Time) {
	var next *corev1.Namespace
	for _, c := range left.conditions(ns.Name) {
		i := slices.IndexFunc(ns.Status.Conditions, func(old corev1.NamespaceCondition) bool { return old.Type == c.Type })
		if i >= 0 {
			old := ns.Status.Conditions[i]
			if old.Status == c.Status && old.Reason == c.Reason && old.Message == c.Message {
				continue
			}
		}
		if next == nil {
			next = ns.DeepCopy()
		}
		c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
		if i < 0 {
			next.Status.Conditions = append(next.Status.Conditions, c)
		} else {
			next.Status.Conditions[i] = c
		}
	}
	if next != nil {
		p.UpdateStatus(resource, next)
	}
}
