package admission

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/server/kinds"
)

// The indexes of two addresses in a configured range that are never allocated automatically.
const (
	kubernetesAddress = 0
	dnsAddress        = 9
)

func hasAddress(spec *corev1.ServiceSpec) bool {
	return spec.Type != corev1.ServiceTypeExternalName && spec.ClusterIP != corev1.ClusterIPNone
}

func lacksAddress(spec *corev1.ServiceSpec) bool {
	return hasAddress(spec) && len(spec.ClusterIPs) < len(spec.IPFamilies)
}

// addresses reserves the requested cluster IPs, and chooses one for each further family. After an error, what it has
// reserved stays in t until the attempt is settled.
func (t *allocation) addresses(svc *corev1.Service, configured []netip.Prefix) error {
	spec := &svc.Spec
	if !hasAddress(spec) {
		return nil
	}
	prefixes := kinds.ServiceRanges(t.view, configured)
	isAPI := svc.Namespace == metav1.NamespaceDefault && svc.Name == "kubernetes"
	for _, a := range kinds.ClusterIPs(svc) {
		if err := t.requestedAddress(a, rangesOf(dualstack.Family(a), prefixes), isAPI); err != nil {
			return field.Invalid(field.NewPath("spec", "clusterIPs"), spec.ClusterIPs, fmt.Sprintf("failed to allocate IP %s: %v", a, err))
		}
	}
	for lacksAddress(spec) {
		a, ok := t.anyAddress(rangesOf(spec.IPFamilies[len(spec.ClusterIPs)], prefixes))
		if !ok {
			return errors.New("failed to allocate a serviceIP: range is full; create a ServiceCIDR to extend it")
		}
		spec.ClusterIPs = append(spec.ClusterIPs, a.String())
	}
	spec.ClusterIP = spec.ClusterIPs[0]
	return nil
}

// rangesOf returns the ranges of one family. The configured range stays the first.
func rangesOf(family corev1.IPFamily, prefixes []netip.Prefix) (ranges []addressRange) {
	for _, p := range prefixes {
		if dualstack.Family(p.Addr()) == family {
			ranges = append(ranges, newAddressRange(p))
		}
	}
	return ranges
}

func (t *allocation) requestedAddress(a netip.Addr, ranges []addressRange, isAPI bool) error {
	if t.own[a.String()] {
		return nil
	}
	if !slices.ContainsFunc(ranges, func(r addressRange) bool { return r.contains(a) }) {
		var valid []string
		for _, r := range ranges {
			valid = append(valid, r.prefix.String())
		}
		return fmt.Errorf("the provided IP (%s) is not in the valid range. The range of valid IPs is %s", a, strings.Join(valid, ", "))
	}
	reservedForAPI := a == ranges[0].at(kubernetesAddress) && !isAPI
	if reservedForAPI || !t.takeAddress(a) {
		return errors.New("provided IP is already allocated")
	}
	return nil
}

// anyAddress takes an address of the first range with room. It samples each range first, so that a full range is not
// searched for every Service. The static bands come last.
func (t *allocation) anyAddress(ranges []addressRange) (a netip.Addr, ok bool) {
	tryTake := func(candidate netip.Addr) bool {
		reserved := candidate == ranges[0].at(kubernetesAddress) || candidate == ranges[0].at(dnsAddress)
		return !reserved && t.takeAddress(candidate)
	}
	searches := []func(addressRange, func(uint64) bool) bool{addressRange.sample, addressRange.scanDynamic, addressRange.scanStatic}
	for _, search := range searches {
		for _, r := range ranges {
			found := search(r, func(i uint64) bool {
				a = r.at(i)
				return tryTake(a)
			})
			if found {
				return a, true
			}
		}
	}
	return netip.Addr{}, false
}

// takeAddress reserves the address if it is free. An IPAddress object that a user has created also counts as a use. The
// cluster's own IPAddress objects do not, because they only mirror the Services.
func (t *allocation) takeAddress(a netip.Addr) bool {
	o, exists := t.view.Get(fsm.Key{Resource: kinds.IPAddresses, Name: a.String()})
	if exists && o.Value.GetLabels()[networkingv1.LabelManagedBy] != kinds.IPAllocator {
		return false
	}
	return t.take(a.String())
}
