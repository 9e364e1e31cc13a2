package kinds

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// ServiceCIDRs is the kind's name in the store.
const ServiceCIDRs = "servicecidrs.networking.k8s.io"

func serviceCIDR() *Kind {
	gvk := networkingv1.SchemeGroupVersion.WithKind("ServiceCIDR")
	newBody := func() fsm.Value { return &networkingv1.ServiceCIDR{} }
	return &Kind{
		GVK:      gvk,
		Resource: "servicecidrs", Singular: "servicecidr",
		New:     newBody,
		NewList: func() runtime.Object { return &networkingv1.ServiceCIDRList{} },
		Prepare: preparer[*networkingv1.ServiceCIDR]{
			initStatus: func(c *networkingv1.ServiceCIDR) { c.Status = networkingv1.ServiceCIDRStatus{} },
			keepStatus: func(c, old *networkingv1.ServiceCIDR) { c.Status = old.Status },
		}.prepare,
		ValidateCreate: func(obj fsm.Value) field.ErrorList {
			return validateCIDRs(obj.(*networkingv1.ServiceCIDR).Spec.CIDRs)
		},
		ValidateUpdate: validateServiceCIDRUpdate,
		Subresources: map[string]Subresource{
			"status": statusOnlySubresource(gvk, newBody, func(c, body *networkingv1.ServiceCIDR) field.ErrorList {
				c.Status = body.Status
				return nil
			}),
		},
		Columns: []metav1.TableColumnDefinition{
			column("CIDRs", "string", networkingv1.ServiceCIDRSpec{}.SwaggerDoc()["cidrs"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{strings.Join(obj.(*networkingv1.ServiceCIDR).Spec.CIDRs, ","), age(obj, now)}
		},
	}
}

func validateCIDRs(cidrs []string) field.ErrorList {
	path := field.NewPath("spec", "cidrs")
	switch {
	case len(cidrs) == 0:
		return field.ErrorList{field.Required(path, "at least one CIDR required")}
	case len(cidrs) > 2:
		return field.ErrorList{field.Invalid(path, cidrs, "may only hold up to 2 values")}
	}
	var errs field.ErrorList
	for i, cidr := range cidrs {
		errs = append(errs, validation.IsValidCIDR(path.Index(i), cidr)...)
	}
	if len(cidrs) < 2 {
		return errs
	}
	if sameFamily(cidrs[0], cidrs[1]) {
		errs = append(errs, field.Invalid(path, cidrs,
			"may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"))
	}
	return errs
}

// validateServiceCIDRUpdate allows only one change: adding a second CIDR of the other IP family.
func validateServiceCIDRUpdate(obj, before fsm.Value) field.ErrorList {
	cidrs := obj.(*networkingv1.ServiceCIDR).Spec.CIDRs
	old := before.(*networkingv1.ServiceCIDR).Spec.CIDRs
	path := field.NewPath("spec", "cidrs")
	doubled := len(old) == 1 && len(cidrs) == 2
	if len(cidrs) != len(old) && !doubled {
		return field.ErrorList{field.Invalid(path, cidrs, apivalidation.FieldImmutableErrorMsg)}
	}
	var errs field.ErrorList
	for i, cidr := range old {
		if cidrs[i] != cidr {
			errs = append(errs, field.Invalid(path.Index(i), cidrs[i], apivalidation.FieldImmutableErrorMsg))
		}
	}
	if doubled {
		errs = append(errs, validateCIDRs(cidrs)...)
	}
	return errs
}

// PrefixesOf returns the ranges of a ServiceCIDR.
func PrefixesOf(cidr *networkingv1.ServiceCIDR) (prefixes []netip.Prefix) {
	for _, text := range cidr.Spec.CIDRs {
		if p, err := netip.ParsePrefix(text); err == nil {
			prefixes = append(prefixes, p)
		}
	}
	return prefixes
}

// ServiceRanges returns the configured ranges, and then the further ranges of the ServiceCIDRs that are not deleted.
func ServiceRanges(v fsm.View, configured []netip.Prefix) []netip.Prefix {
	ranges := slices.Clone(configured)
	for o := range v.List(ServiceCIDRs, "") {
		for _, p := range PrefixesOf(o.Value.(*networkingv1.ServiceCIDR)) {
			if o.Value.GetDeletionTimestamp() == nil && !slices.Contains(configured, p) {
				ranges = append(ranges, p)
			}
		}
	}
	return ranges
}

// MachineAddrs returns the addresses of all nodes and servers. It skips entries that are not IP addresses, such as host
// names.
func MachineAddrs(v fsm.View) (addrs []netip.Addr) {
	add := func(text string) {
		if a, err := netip.ParseAddr(text); err == nil {
			addrs = append(addrs, a)
		}
	}
	for o := range v.List("nodes", "") {
		for _, a := range o.Value.(*corev1.Node).Status.Addresses {
			add(a.Address)
		}
	}
	for o := range v.ByIndex("endpointslices.discovery.k8s.io", ByService, "default/kubernetes") {
		for _, e := range o.Value.(*discoveryv1.EndpointSlice).Endpoints {
			add(e.Addresses[0])
		}
	}
	return addrs
}
