package devices

import (
	"fmt"
	"math/big"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxValues is the maximum number of validValues in a request policy.
const maxValues = 10

// validatePolicy checks the request policy of a capacity, which limits the amounts that claims may request from a shared
// device.
func validatePolicy(d *resourcev1.Device, name resourcev1.QualifiedName, path *field.Path) field.ErrorList {
	capacity := d.Capacity[name]
	p := capacity.RequestPolicy
	switch {
	case d.AllowMultipleAllocations == nil || !*d.AllowMultipleAllocations:
		return field.ErrorList{field.Forbidden(path, "allowMultipleAllocations must be true")}
	case len(p.ValidValues) > 0 && p.ValidRange != nil:
		return field.ErrorList{field.Forbidden(path, `exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time`)}
	case len(p.ValidValues) > 0 && p.Default == nil:
		return field.ErrorList{field.Required(path.Child("default"), "required when validValues is defined")}
	case len(p.ValidValues) > 0:
		return validateValues(*p.Default, capacity.Value, p.ValidValues, path.Child("validValues"))
	case p.ValidRange != nil && p.Default == nil:
		return field.ErrorList{field.Required(path.Child("default"), "required when validRange is defined")}
	case p.ValidRange != nil:
		return validateRange(*p.Default, capacity.Value, p.ValidRange, path.Child("validRange"))
	}
	return nil
}

func validateValues(defaultValue, total resource.Quantity, values []resource.Quantity, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i := 1; i < len(values); i++ {
		if values[i-1].Cmp(values[i]) > 0 {
			errs = append(errs, field.Invalid(path.Index(i), values[i].String(), "values must be sorted in ascending order"))
		}
	}
	found := false
	checkValue := func(v resource.Quantity, path *field.Path) field.ErrorList {
		if v.Cmp(defaultValue) == 0 {
			found = true
		}
		if v.Cmp(total) <= 0 {
			return nil
		}
		return field.ErrorList{field.Invalid(path, v.String(), "option is larger than capacity value: "+total.String())}
	}
	decimal := func(v resource.Quantity) string { return v.AsDec().String() }
	errs = append(errs, eachOnce(values, maxValues, checkValue, decimal, path)...)
	if !found {
		errs = append(errs, field.Invalid(path, defaultValue.String(), "default value is not valid according to the requestPolicy"))
	}
	return errs
}

func validateRange(defaultValue, total resource.Quantity, r *resourcev1.CapacityRequestPolicyRange, path *field.Path) field.ErrorList {
	if r.Min == nil {
		return field.ErrorList{field.Required(path.Child("min"), "required when validRange is defined")}
	}
	var errs field.ErrorList
	limit := func(name string, wrong bool, value resource.Quantity, detail string, bound resource.Quantity) {
		if wrong {
			errs = append(errs, field.Invalid(path.Child(name), value.String(), detail+": "+bound.String()))
		}
	}
	limit("min", r.Min.Cmp(total) > 0, *r.Min, "min is larger than capacity value", total)
	limit("default", defaultValue.Cmp(*r.Min) < 0, defaultValue, "default is less than min", *r.Min)
	if r.Max != nil {
		limit("max", r.Min.Cmp(*r.Max) > 0, *r.Min, "min is larger than max", *r.Max)
		limit("max", r.Max.Cmp(total) > 0, *r.Max, "max is larger than capacity value", total)
		limit("default", defaultValue.Cmp(*r.Max) > 0, defaultValue, "default is more than max", *r.Max)
	}
	if r.Step == nil {
		return errs
	}
	return append(errs, validateStep(defaultValue, total, r, path)...)
}

func validateStep(defaultValue, total resource.Quantity, r *resourcev1.CapacityRequestPolicyRange, path *field.Path) field.ErrorList {
	at := path.Child("step")
	if r.Step.Sign() <= 0 {
		return field.ErrorList{field.Invalid(at, r.Step.String(), "must be greater than zero")}
	}
	var errs field.ErrorList
	first := r.Min.DeepCopy()
	first.Add(*r.Step)
	if first.Cmp(total) > 0 {
		errs = append(errs, field.Invalid(at, r.Step.String(),
			fmt.Sprintf("one step %s is larger than capacity value: %s", first.String(), total.String())))
	}
	values := []resource.Quantity{defaultValue}
	if r.Max != nil {
		values = append(values, *r.Max)
	}
	for _, v := range values {
		if !isWholeSteps(v, *r.Min, *r.Step) {
			errs = append(errs, field.Invalid(at, v.String(),
				fmt.Sprintf("value is not a multiple of a given step (%s) from (%s)", r.Step.String(), r.Min.String())))
		}
	}
	return errs
}

// isWholeSteps reports whether v minus start is a multiple of step. The arithmetic is exact for values of any size.
func isWholeSteps(v, start, step resource.Quantity) bool {
	rest := new(big.Rat).Sub(rational(v), rational(start))
	return rest.Quo(rest, rational(step)).IsInt()
}

func rational(q resource.Quantity) *big.Rat {
	r, ok := new(big.Rat).SetString(q.AsDec().String())
	if !ok { // cannot happen: every Quantity has a decimal form
		return new(big.Rat)
	}
	return r
}
