package quota

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/fsm"
)

// Charge returns how much obj, an object of the given kind, currently uses of each resource that spec limits. It returns
// nil if obj is nil or outside the quota's scopes.
func Charge(v fsm.View, spec *corev1.ResourceQuotaSpec, kind string, obj fsm.Value, now time.Time) corev1.ResourceList {
	limits := Limits(spec, kind)
	if obj == nil || len(limits) == 0 || !Selects(spec, obj) {
		return nil
	}
	charge := usage(v, kind, obj, limits, now)
	maps.DeleteFunc(charge, func(name corev1.ResourceName, _ resource.Quantity) bool {
		_, limited := limits[name]
		return !limited
	})
	return charge
}

// Zero returns a list with the same resource names and all amounts zero.
func Zero(names corev1.ResourceList) corev1.ResourceList {
	out := corev1.ResourceList{}
	for name, amount := range names {
		out[name] = resource.Quantity{Format: amount.Format}
	}
	return out
}

// Sub subtracts the amounts in less from list.
func Sub(list, less corev1.ResourceList) {
	for name, amount := range less {
		rest := list[name].DeepCopy()
		rest.Sub(amount)
		list[name] = rest
	}
}

// Grown returns the increase from prev to next, for the resources that increased.
func Grown(next, prev corev1.ResourceList) corev1.ResourceList {
	out := corev1.ResourceList{}
	for name, amount := range next {
		more := amount.DeepCopy()
		more.Sub(prev[name])
		if more.Sign() > 0 {
			out[name] = more
		}
	}
	return out
}

// Show formats the named amounts as name=amount pairs, sorted by name.
func Show(list corev1.ResourceList, names []corev1.ResourceName) string {
	parts := make([]string, 0, len(names))
	for _, name := range slices.Sorted(slices.Values(names)) {
		amount := list[name]
		parts = append(parts, fmt.Sprintf("%s=%s", name, amount.String()))
	}
	return strings.Join(parts, ",")
}
