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
	// remote explains what remains on other API servers.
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

// qualified returns "RESOURCE.GROUP". The dot stays if the group is empty, as in the messages of Kubernetes.
func qualified(resource string) string {
	if strings.Contains(resource, ".") {
		return resource
	}
	return resource + "."
}

// conditions returns the same conditions as Kubernetes, in the same order. The first two never fail, because Holt needs no
// discovery to find the resources.
func (r remaining) conditions(namespace string) []corev1.NamespaceCondition {
	return []corev1.NamespaceCondition{
		condition(corev1.NamespaceDeletionDiscoveryFailure, "ResourcesDiscovered", "All resources successfully discovered", "", ""),
		condition(corev1.NamespaceDeletionGVParsingFailure, "ParsedGroupVersions", "All legacy kube types successfully parsed", "", ""),
		condition(corev1.NamespaceDeletionContentFailure,
			"ContentDeleted", "All content successfully deleted, may be waiting on finalization",
			"ContentDeletionFailed", r.failure(namespace)),
		condition(corev1.NamespaceContentRemaining, "ContentRemoved", "All content successfully removed",
			"SomeResourcesRemain", formatCounts("Some resources are remaining: ", r.resources, "%s has %d resource instances")),
		condition(corev1.NamespaceFinalizersRemaining, "ContentHasNoFinalizers", "All content-preserving finalizers finished",
			"SomeFinalizersRemain", formatCounts("Some content in the namespace has finalizers remaining: ", r.finalizers,
				"%s in %d resource instances")),
	}
}

// failure explains why the deletion is held up, or returns "". Pods are deleted before anything else.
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

// formatCounts lists the counts by name after the prefix. It returns "" if there are no counts.
func formatCounts(prefix string, counts map[string]int, format string) string {
	if len(counts) == 0 {
		return ""
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf(format, name, counts[name]))
	}
	return prefix + strings.Join(parts, ", ")
}

// condition returns a True condition with problemReason if there is a problem, and a False condition otherwise.
func condition(kind corev1.NamespaceConditionType, reason, message, problemReason, problem string) corev1.NamespaceCondition {
	c := corev1.NamespaceCondition{Type: kind, Status: corev1.ConditionFalse, Reason: reason, Message: message}
	if problem != "" {
		c.Status = corev1.ConditionTrue
		c.Reason = problemReason
		c.Message = problem
	}
	return c
}

// explain writes the conditions that show why the namespace still exists. It leaves other conditions alone.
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
