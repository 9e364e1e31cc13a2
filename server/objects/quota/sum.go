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

// Charge is what obj, an object of the kind, takes now of the amounts that spec limits: of each of them that the kind
// counts against if the scopes select obj, otherwise nothing. obj may be nil.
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

// Zero is a list that has nothing of each of the names.
func Zero(names corev1.ResourceList) corev1.ResourceList {
	out := corev1.ResourceList{}
	for name, amount := range names {
		out[name] = resource.Quantity{Format: amount.Format}
	}
	return out
}

// Sub takes the amounts of less from those of list.
func Sub(list, less corev1.ResourceList) {
	for name, amount := range less {
		rest := list[name].DeepCopy()
		rest.Sub(amount)
		list[name] = rest
	}
}

// Grown is by how much next is above prev, where it is.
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

// Show writes the amounts of the names, in the order of names.
func Show(list corev1.ResourceList, names []corev1.ResourceName) string {
	parts := make([]string, 0, len(names))
	for _, name := range slices.Sorted(slices.Values(names)) {
		amount := list[name]
		parts = append(parts, fmt.Sprintf("%s=%s", name, amount.String()))
	}
	return strings.Join(parts, ",")
}
