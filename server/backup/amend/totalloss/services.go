package totalloss

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

// MovedService is a Service that has lost addresses or ports to a Service with newer objects.
type MovedService struct {
	Namespace, Name string
	Lost            []string
}

// SeparateServices resolves the conflicts between Services of different ages, and returns its changes in the form that Amend
// returns. An address or a port stays with the Service that had it last, and the other gets a free one. view is the merged
// state, and ranges are the cluster's configured ranges for Services, the primary one first.
func SeparateServices(ctx context.Context, registry *kinds.Registry, view fsm.View, sources Sources,
	ranges []netip.Prefix) (map[fsm.Key][]byte, []MovedService, error) {
	all := slices.Collect(view.List(services, ""))
	slices.SortStableFunc(all, func(a, b *fsm.Object) int {
		return sources.objectsTaken(b.Namespace).Compare(sources.objectsTaken(a.Namespace))
	})

	// The allocator remembers what it has handed out, because it is never told the outcome.
	allocator := admission.NewServiceAllocator(ranges, admission.DefaultNodePorts, fixedView{view}, fixedView{view})
	a := amendment{view: view, changed: map[fsm.Key]fsm.Value{}}
	var moved []MovedService
	holders := map[string]string{} // the namespace that has each value
	for _, o := range all {
		service := o.Value.(*corev1.Service)
		var lost []string
		for _, value := range slices.Concat(kinds.Allocated(service), balancerValues(service)) {
			holder, isTaken := holders[value]
			if !isTaken {
				holders[value] = o.Namespace
			} else if !sources.objectsTaken(holder).Equal(sources.objectsTaken(o.Namespace)) && !slices.Contains(lost, value) {
				lost = append(lost, value) // Services of the same age share only what they may share
			}
		}
		if len(lost) == 0 {
			continue
		}
		next := without(service, lost)
		request := &admission.Attributes{Operation: admission.Create, Kind: registry.ByStore(services), Namespace: o.Namespace, Name: o.Name, Object: next}
		if err := allocator.Step(ctx, request); err != nil {
			return nil, nil, fmt.Errorf("replace %s of the Service %s/%s: %w", strings.Join(lost, " and "), o.Namespace, o.Name, err)
		}
		a.changed[o.Key] = next
		moved = append(moved, MovedService{Namespace: o.Namespace, Name: o.Name, Lost: lost})
	}
	changes, err := a.encode(registry)
	return changes, moved, err
}

// objectsTaken returns when the workloads and Services of a namespace were saved.
func (s Sources) objectsTaken(namespace string) time.Time {
	if taken, hasPoint := s.Points[namespace]; hasPoint {
		return taken
	}
	return s.Saved
}

// balancerValues returns the addresses and ports that a Service holds as a load balancer.
func balancerValues(service *corev1.Service) (values []string) {
	for _, address := range loadbalancer.Announced(service) {
		values = append(values, address.String())
	}
	for _, port := range loadbalancer.HeldPorts(service) {
		values = append(values, port.String())
	}
	return values
}

// without returns a copy of the Service that lacks the given addresses and ports.
func without(old *corev1.Service, lost []string) *corev1.Service {
	service := old.DeepCopy()
	spec := &service.Spec
	isLost := func(value string) bool { return slices.Contains(lost, value) }
	if slices.ContainsFunc(kinds.ClusterIPs(old), func(address netip.Addr) bool { return isLost(address.String()) }) {
		spec.ClusterIP = ""
		spec.ClusterIPs = nil
	}
	for i, port := range spec.Ports {
		if isLost(strconv.Itoa(int(port.NodePort))) {
			spec.Ports[i].NodePort = 0
		}
	}
	if isLost(strconv.Itoa(int(spec.HealthCheckNodePort))) {
		spec.HealthCheckNodePort = 0
	}
	if slices.ContainsFunc(balancerValues(old), isLost) {
		service.Status = corev1.ServiceStatus{} // the controller decides again
	}
	return service
}

// fixedView lets the allocator read a state that nothing else changes.
type fixedView struct{ view fsm.View }

func (f fixedView) View() fsm.View { return f.view }

func (fixedView) Linearize(context.Context) error { return nil }
