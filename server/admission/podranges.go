package admission

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds"
)

// PodRanges guards the ConfigMap of the added pod ranges.
type PodRanges struct {
	// First and Services are the pod and Service ranges that the cluster was created with.
	First, Services dualstack.Prefixes
	Balancers       func(fsm.View) []loadbalancer.Range
	Servers         []netip.Addr
}

// Step rejects a new range whose addresses are already in use, and the removal of a range that contains a node's subnet.
func (p PodRanges) Step(_ context.Context, a *Attributes) error {
	m, _ := a.Object.(*corev1.ConfigMap)
	if a.Operation == Delete {
		m, _ = a.Old.(*corev1.ConfigMap)
	}
	if m == nil || m.Namespace != kinds.PodRangesKey.Namespace || m.Name != podranges.ConfigMap {
		return nil
	}
	if a.Operation == Delete {
		if err := p.checkChange(a.View, nil); err != nil {
			return apierrors.NewForbidden(a.Kind.GroupResource(), m.Name, err)
		}
		return nil
	}
	// An error in parsing or checking the ranges is reported below, together with those of RequireText.
	added, err := podranges.Parse(m.Data, p.First)
	if err == nil {
		err = p.checkChange(a.View, added)
	}
	errs := kinds.RequireText(m)
	if err != nil {
		errs = append(errs, field.Invalid(field.NewPath("data"), field.OmitValueType{}, err.Error()))
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), m.Name, errs)
	}
	return nil
}

// checkChange compares the desired ranges with the current ones.
func (p PodRanges) checkChange(v fsm.View, added dualstack.Prefixes) error {
	before := kinds.PodRanges(v, p.First)
	after := slices.Concat(p.First, added)
	services := kinds.ServiceRanges(v, p.Services)
	machines := append(kinds.MachineAddrs(v), p.Servers...)
	for _, r := range added {
		if before.Covers(r) {
			continue
		}
		if i := slices.IndexFunc(services, r.Overlaps); i >= 0 {
			return fmt.Errorf("%s overlaps the Service range %s", r, services[i])
		}
		if i := slices.IndexFunc(machines, r.Contains); i >= 0 {
			return fmt.Errorf("%s contains the address %s of a node or server", r, machines[i])
		}
		if loadbalancer.CheckOverlap(p.Balancers(v), []netip.Prefix{r}) != nil {
			return fmt.Errorf("%s overlaps an address range for load balancers", r)
		}
	}
	for o := range v.List("nodes", "") {
		for _, subnet := range dualstack.PodSubnets(o.Value.(*corev1.Node)) {
			if before.Covers(subnet) && !after.Covers(subnet) {
				return fmt.Errorf("node %s is using the subnet %s: keep the range that contains this subnet, or remove the node first", o.Name, subnet)
			}
		}
	}
	return nil
}
