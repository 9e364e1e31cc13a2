package deviceselectors

import (
	"context"
	"fmt"

	resourcev1 "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/dynamic-resource-allocation/cel"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds/celguard"
)

// maxTotalBytes bounds the distinct new expressions of one object, in bytes, and with them the time to compile.
const maxTotalBytes = resourcev1.DeviceSelectorsMaxSize * resourcev1.CELSelectorExpressionMaxLength

// Step is the validating step.
func Step(ctx context.Context, a *admission.Attributes) error {
	all := selectorsOf(a.Object)
	if len(all) == 0 {
		return nil
	}
	checked := sets.New[string]()
	total := 0
	for _, s := range selectorsOf(a.Old) {
		checked.Insert(s.expression)
	}
	for _, s := range all {
		if err := ctx.Err(); err != nil {
			return err
		}
		if checked.Has(s.expression) {
			continue
		}
		checked.Insert(s.expression)
		total += len(s.expression)
		if err := s.check(total); err != nil {
			return apierrors.NewInvalid(a.Kind.GVK.GroupKind(), a.Object.GetName(), field.ErrorList{err})
		}
	}
	return nil
}

type selector struct {
	expression string
	path       *field.Path
}

// check compiles the selector. total is the size of the object's expressions up to this one.
func (s selector) check(total int) *field.Error {
	if total > maxTotalBytes {
		return field.Forbidden(s.path, fmt.Sprintf("the selectors exceed %d bytes in total; move some of them into a DeviceClass", maxTotalBytes))
	}
	if _, err := celguard.Environment(); err != nil {
		return field.InternalError(s.path, err)
	}
	result := cel.GetCompiler(cel.Features{EnableConsumableCapacity: true}).
		CompileCELExpression(s.expression, cel.Options{EnvType: new(environment.NewExpressions)})
	switch {
	case result.Error != nil:
		return field.Invalid(s.path, s.expression, result.Error.Detail)
	case result.MaxCost > resourcev1.CELSelectorExpressionMaxCost:
		return field.Forbidden(s.path, "too complex, exceeds cost limit")
	}
	return nil
}

func selectorsOf(obj fsm.Value) []selector {
	switch o := obj.(type) {
	case *resourcev1.DeviceClass:
		return appendSelectors(nil, o.Spec.Selectors, field.NewPath("spec"))
	case *resourcev1.ResourceClaim:
		return claimSelectors(&o.Spec, field.NewPath("spec"))
	case *resourcev1.ResourceClaimTemplate:
		return claimSelectors(&o.Spec.Spec, field.NewPath("spec", "spec"))
	}
	return nil
}

func claimSelectors(spec *resourcev1.ResourceClaimSpec, path *field.Path) (all []selector) {
	for i, r := range spec.Devices.Requests {
		at := path.Child("devices", "requests").Index(i)
		if r.Exactly != nil {
			all = appendSelectors(all, r.Exactly.Selectors, at.Child("exactly"))
		}
		for j, sub := range r.FirstAvailable {
			all = appendSelectors(all, sub.Selectors, at.Child("firstAvailable").Index(j))
		}
	}
	return all
}

func appendSelectors(all []selector, selectors []resourcev1.DeviceSelector, path *field.Path) []selector {
	for i, s := range selectors {
		if s.CEL != nil {
			all = append(all, selector{s.CEL.Expression, path.Child("selectors").Index(i).Child("cel", "expression")})
		}
	}
	return all
}
