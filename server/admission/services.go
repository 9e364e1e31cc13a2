package admission

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds"
)

var serviceKind = corev1.SchemeGroupVersion.WithKind("Service").GroupKind()

// ServiceAllocator gives Services their families, addresses and node ports. A value is free if neither a stored Service
// nor an attempt in flight has it. The allocator checks both under one lock, after all commits of earlier leaders are
// visible. It stores nothing of its own, so a restore cannot make it disagree with the Services.
type ServiceAllocator struct {
	cidrs    []netip.Prefix
	families []corev1.IPFamily
	ports    PortRange
	store    Viewer
	lin      Linearizer
	res      *reservations
}

// NewServiceAllocator allocates from cidrs, from ServiceCIDR objects, and from ports. cidrs has one range for each family
// of the cluster, the primary one first.
func NewServiceAllocator(cidrs []netip.Prefix, ports PortRange, store Viewer, lin Linearizer) *ServiceAllocator {
	s := &ServiceAllocator{cidrs: cidrs, ports: ports, store: store, lin: lin, res: newReservations()}
	for _, p := range cidrs {
		s.families = append(s.families, dualstack.Family(p.Addr()))
	}
	return s
}

// Step is the allocator's admission step.
func (s *ServiceAllocator) Step(ctx context.Context, a *Attributes) error {
	svc, ok := a.Object.(*corev1.Service)
	if !ok || a.Operation == Delete || a.Subresource != "" {
		return nil
	}
	old, ok := a.Old.(*corev1.Service)
	if !ok {
		old = &corev1.Service{}
	}
	kinds.NormalizeClusterIPs(&svc.Spec, &old.Spec) // again, because a webhook may have changed them
	errs := kinds.ValidateClusterIPs(&svc.Spec)
	if len(errs) == 0 {
		errs = completeFamilies(&svc.Spec, &old.Spec, s.families)
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(serviceKind, svc.Name, errs)
	}
	complete := !lacksAddress(&svc.Spec) && !lacksPort(&svc.Spec)
	if complete && slices.Equal(kinds.Allocated(svc), kinds.Allocated(old)) {
		return nil
	}

	if err := s.lin.Linearize(ctx); err != nil {
		return err
	}
	s.res.mu.Lock()
	defer s.res.mu.Unlock()
	t := &allocation{res: s.res, attempt: s.res.begin(), view: s.store.View(), own: map[string]bool{}}
	if stored, ok := t.view.Get(a.Kind.Key(a.Namespace, a.Name)); ok {
		for _, value := range kinds.Allocated(stored.Value.(*corev1.Service)) {
			t.own[value] = true
		}
	}
	a.OnDecided(func(o Outcome) { s.res.settle(t.attempt, t.values, o) }) // the API calls it for rejected attempts too

	// Check the ports even if the addresses fail, so that the client sees the invalid fields of both at once.
	addressErr := t.addresses(svc, s.cidrs)
	portErr := t.nodePorts(&svc.Spec, s.ports)
	return allocationError(svc.Name, addressErr, portErr)
}

// allocation is one attempt to allocate addresses and ports for a Service. The lock of the reservations is held throughout.
// Its values have the format of the index kinds.ByAllocated.
type allocation struct {
	res     *reservations
	attempt uint64
	view    fsm.View
	own     map[string]bool // what the stored Service has already
	values  []string
}

// take reserves value if it is free.
func (t *allocation) take(value string) bool {
	for range t.view.ByIndex("services", kinds.ByAllocated, value) {
		return false
	}
	if t.res.held(value, t.attempt) {
		return false
	}
	t.res.taken[value] = t.attempt
	t.values = append(t.values, value)
	return true
}

// allocationError reports wrong fields as invalid, and a full range as an internal error, as Kubernetes does.
func allocationError(name string, errs ...error) error {
	var list field.ErrorList
	for _, err := range errs {
		if invalid, ok := errors.AsType[*field.Error](err); ok {
			list = append(list, invalid)
		}
	}
	if len(list) > 0 {
		return apierrors.NewInvalid(serviceKind, name, list)
	}
	for _, err := range errs {
		if err != nil {
			return apierrors.NewInternalError(err)
		}
	}
	return nil
}
