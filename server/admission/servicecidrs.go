package admission

import (
	"context"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds"
)

// ServiceCIDRs refuses a new range that has addresses of pods, of nodes or of this server. Every node takes in all
// traffic to the range, so these addresses would become unreachable.
func ServiceCIDRs(pods []netip.Prefix, server netip.Addr) Step {
	return func(_ context.Context, a *Attributes) error {
		cidr, ok := a.Object.(*networkingv1.ServiceCIDR)
		old, _ := a.Old.(*networkingv1.ServiceCIDR)
		if !ok || a.Operation == Delete || old != nil && slices.Equal(old.Spec.CIDRs, cidr.Spec.CIDRs) {
			return nil
		}
		machines := []netip.Addr{server}
		for o := range a.View.List("nodes", "") {
			machines = append(machines, dualstack.NodeAddrs(o.Value.(*corev1.Node))...)
		}
		for i, p := range kinds.PrefixesOf(cidr) {
			if slices.ContainsFunc(pods, p.Overlaps) || slices.ContainsFunc(machines, p.Contains) {
				return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), cidr.Name, field.ErrorList{field.Invalid(
					field.NewPath("spec", "cidrs").Index(i), p.String(), "must not contain addresses of pods, nodes or servers")})
			}
		}
		return nil
	}
}
