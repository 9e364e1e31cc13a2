package admission

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"

	"github.com/holt-project/holt/internal/podrules"
)

// LimitRanges returns the step that checks pods, their containers and PersistentVolumeClaims against the LimitRanges of
// their namespace.
func LimitRanges() Step {
	return func(_ context.Context, a *Attributes) error {
		if !limited(a) {
			return nil
		}
		for _, r := range limitRanges(a) {
			var errs []error
			for i := range r.Spec.Limits {
				errs = append(errs, outside(&r.Spec.Limits[i], a)...)
			}
			if err := utilerrors.NewAggregate(errs); err != nil {
				return a.Forbid(err)
			}
		}
		return nil
	}
}

// outside returns an error for each bound of the item that the attempt's object violates.
func outside(item *corev1.LimitRangeItem, a *Attributes) []error {
	switch obj := a.Object.(type) {
	case *corev1.Pod:
		switch item.Type {
		case corev1.LimitTypePod:
			requests, limits := podrules.WithoutOverhead(obj)
			return demand{item, requests, limits}.outside()
		case corev1.LimitTypeContainer:
			return containersOutside(item, &obj.Spec)
		}
	case *corev1.PersistentVolumeClaim:
		if item.Type == corev1.LimitTypePersistentVolumeClaim {
			return demand{item, obj.Spec.Resources.Requests, nil}.claimOutside()
		}
	}
	return nil
}

func containersOutside(item *corev1.LimitRangeItem, spec *corev1.PodSpec) []error {
	var errs []error
	for _, c := range slices.Concat(spec.Containers, spec.InitContainers) {
		errs = append(errs, demand{item, c.Resources.Requests, c.Resources.Limits}.outside()...)
	}
	return errs
}

// demand holds the requests and limits of a pod, a container or a claim, with the bounds that apply to them.
type demand struct {
	item             *corev1.LimitRangeItem
	requests, limits corev1.ResourceList
}

// outside checks all bounds, each list in the order of the resources' names.
func (d demand) outside() []error {
	var errs []error
	each := func(list corev1.ResourceList, check func(corev1.ResourceName, resource.Quantity) error) {
		for _, name := range slices.Sorted(maps.Keys(list)) {
			if err := check(name, list[name]); err != nil {
				errs = append(errs, err)
			}
		}
	}
	each(d.item.Min, d.belowMinimum)
	each(d.item.Max, d.aboveMaximum)
	each(d.item.MaxLimitRequestRatio, d.ratioTooHigh)
	return errs
}

// claimOutside checks only a claim's requests, because a claim has no limits.
func (d demand) claimOutside() []error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(d.item.Min)) {
		if err := d.belowMinimum(name, d.item.Min[name]); err != nil {
			errs = append(errs, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.item.Max)) {
		most := d.item.Max[name]
		switch request, asked := d.requests[name]; {
		case !asked:
			errs = append(errs, d.bound("maximum", name, most, ".  No request is specified"))
		case request.Cmp(most) > 0:
			errs = append(errs, d.bound("maximum", name, most, ", but request is "+request.String()))
		}
	}
	return errs
}

func (d demand) bound(which string, name corev1.ResourceName, amount resource.Quantity, but string) error {
	return fmt.Errorf("%s %s usage per %s is %s%s", which, name, d.item.Type, amount.String(), but)
}

func (d demand) belowMinimum(name corev1.ResourceName, least resource.Quantity) error {
	request, requested := d.requests[name]
	limit, limited := d.limits[name]
	switch {
	case !requested:
		return d.bound("minimum", name, least, ".  No request is specified")
	case request.Cmp(least) < 0:
		return d.bound("minimum", name, least, ", but request is "+request.String())
	case limited && limit.Cmp(least) < 0:
		return d.bound("minimum", name, least, ", but limit is "+limit.String())
	}
	return nil
}

func (d demand) aboveMaximum(name corev1.ResourceName, most resource.Quantity) error {
	request, requested := d.requests[name]
	limit, limited := d.limits[name]
	switch {
	case !limited:
		return d.bound("maximum", name, most, ".  No limit is specified")
	case limit.Cmp(most) > 0:
		return d.bound("maximum", name, most, ", but limit is "+limit.String())
	case requested && request.Cmp(most) > 0:
		return d.bound("maximum", name, most, ", but request is "+request.String())
	}
	return nil
}

// ratioTooHigh checks the ratio of a limit to its request.
func (d demand) ratioTooHigh(name corev1.ResourceName, most resource.Quantity) error {
	refuse := func(but string) error {
		return fmt.Errorf("%s max limit to request ratio per %s is %s, but %s", name, d.item.Type, most.String(), but)
	}
	request := d.requests[name]
	limit := d.limits[name]
	switch {
	case request.IsZero():
		return refuse("no request is specified or request is 0")
	case limit.IsZero():
		return refuse("no limit is specified or limit is 0")
	}
	ratio := limit.AsApproximateFloat64() / request.AsApproximateFloat64()
	if ratio > most.AsApproximateFloat64() {
		return refuse(fmt.Sprintf("provided ratio is %f", ratio))
	}
	return nil
}
