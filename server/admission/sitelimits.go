package admission

import (
	"context"
	"slices"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
)

// SiteSizes is the step that rejects an object of a site (an Ingress or Gateway) if it exceeds a limit of its namespace all
// by itself. It runs before the steps that translate sites, because these limits bound their work. NamespaceLimits checks
// the totals later.
func SiteSizes(_ context.Context, a *Attributes) error {
	for _, l := range limits.Counting(a.Kind.StoredAs()) {
		if a.Object == nil || !slices.Contains(limits.Sites, l) {
			continue
		}
		var annotations map[string]string
		if ns, ok := namespace(a.View, a.Namespace); ok {
			annotations = ns.GetAnnotations()
		}
		amount := l.Count(a.Object)
		maximum := l.In(annotations)
		if amount > maximum && (a.Old == nil || amount > l.Count(a.Old)) {
			return a.Forbid(l.Exceeded(a.Namespace, amount, maximum))
		}
	}
	return nil
}
