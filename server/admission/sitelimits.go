package admission

import (
	"context"
	"slices"

	"github.com/holt-project/holt/internal/contract/limits"
)

// SiteSizes is the step that refuses an object of a site which exceeds a limit of its namespace by itself. It comes before
// the steps that translate sites, whose work these limits bound. NamespaceLimits checks the sums later.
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
		most := l.In(annotations)
		if amount > most && (a.Old == nil || amount > l.Count(a.Old)) {
			return a.Forbid(l.Exceeded(a.Namespace, amount, most))
		}
	}
	return nil
}
