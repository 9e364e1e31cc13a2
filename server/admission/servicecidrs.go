package admission

import (
	"context"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/kinds"
)

// ServiceCIDRs returns the step that rejects a new range that contains addresses of pods, machines or load balancers. Every
// node intercepts all traffic to the range, so those addresses would become unreachable. The range must also be global
// unicast, because nodes do not serve special addresses.
func ServiceCIDRs(pods []netip.Prefix, balancers func(fsm.View) []loadbalancer.Range, servers ...netip.Addr) Step {
	return func(_ context.Context, a *Attributes) error {
		cidr, ok := a.Object.(*networkingv1.ServiceCIDR)
		old, _ := a.Old.(*networkingv1.ServiceCIDR)
		if !ok || a.Operation == Delete {
			return nil
		}
		if old != nil && slices.Equal(old.Spec.CIDRs, cidr.Spec.CIDRs) {
			return nil
		}
		machines := append(kinds.MachineAddrs(a.View), servers...)
		for i, p := range kinds.PrefixesOf(cidr) {
			overlapsPods := slices.ContainsFunc(kinds.PodRanges(a.View, pods), p.Overlaps)
			containsMachine := slices.ContainsFunc(machines, p.Contains)
			overlapsBalancers := loadbalancer.CheckOverlap(balancers(a.View), []netip.Prefix{p}) != nil
			if overlapsPods || containsMachine || overlapsBalancers || !p.Addr().IsGlobalUnicast() {
				return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), cidr.Name, field.ErrorList{field.Invalid(
					field.NewPath("spec", "cidrs").Index(i), p.String(),
					"must be a unicast range that does not contain the addresses of pods, nodes, servers or load balancers")})
			}
		}
		return nil
	}
}
