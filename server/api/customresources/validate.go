package customresources

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel/model"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
	schemavalidation "k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/cel/common"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/kinds/celguard"
	"github.com/holt-project/holt/server/kinds/crdspec"
)

// maxDepth bounds how deep the content of an object nests. It is below the API's limit for bodies, which also have
// managedFields, so a client can always send a stored object back.
const maxDepth = 128

// rulesCPULimit returns the CPU time limit for the CEL rules of one object. Some operations are slower than their cost says.
// A single rule that stays within Kubernetes' cost limit can take 0.8 s on a slow processor, so the limit allows for several.
//
// The CRDs of Kubernetes' own groups are written for Kubernetes' cost limits alone, and users cannot simplify them. Their
// largest valid objects, such as a Gateway with 64 listeners, must pass on a slow processor too.
func rulesCPULimit(group string) time.Duration {
	if apihelpers.IsProtectedCommunityGroup(group) {
		return 10 * time.Second
	}
	return 4 * time.Second
}

// validator holds what a version compiles at its first write.
type validator struct {
	schema        *structural.Structural
	openAPI       *spec.Schema
	whole, status schemavalidation.SchemaValidator // status is nil if the schema has no such field
	patterns      *crdspec.Patterns
	rules         *cel.Validator // nil without rules
	rulesCPULimit time.Duration
}

func newValidator(v *version, index int) (*validator, error) {
	s, err := v.schema()
	if err != nil {
		return nil, err
	}
	props, err := v.resource.props(index)
	if err != nil {
		return nil, err
	}
	whole, openAPI, err := schemavalidation.NewSchemaValidator(props)
	if err != nil {
		return nil, err
	}
	c := &validator{schema: s, openAPI: openAPI, whole: whole, patterns: crdspec.NewPatterns(props),
		rulesCPULimit: rulesCPULimit(v.resource.definition.Load().Spec.Group)}
	if c.rules, err = crdspec.NewRules(s); err != nil {
		return nil, err
	}
	if status, ok := openAPI.Properties["status"]; ok {
		c.status = schemavalidation.NewSchemaValidatorFromOpenAPI(&status)
	}
	return c, nil
}

// validate checks an object. before is nil for a new one. An update may keep invalid values that it does not change,
// which Kubernetes calls ratcheting.
func (v *version) validate(obj, before fsm.Value, statusOnly bool) field.ErrorList {
	o := obj.(*kinds.CustomObject)
	v = v.of(o)
	c, err := v.validator()
	if err != nil {
		return field.ErrorList{field.InternalError(nil, err)}
	}
	next := o.Map()
	switch {
	case deeperThan(next, maxDepth):
		return field.ErrorList{field.Forbidden(nil, fmt.Sprintf("the object is nested more than %d levels deep; flatten it", maxDepth))}
	case !c.patterns.Affordable(next):
		return field.ErrorList{field.Forbidden(nil, "matching the object against the schema's patterns would take too long; "+
			"shorten its strings, or simplify the patterns")}
	}
	errs := v.scale.validate(next, statusOnly)
	if !statusOnly {
		errs = append(errs, objectmeta.Validate(context.Background(), nil, next, c.schema, false)...)
	}
	if before == nil {
		return crdspec.Truncate(c.create(errs, next))
	}
	return crdspec.Truncate(c.update(errs, next, before.(*kinds.CustomObject).Map(), statusOnly))
}

func (c *validator) create(errs field.ErrorList, next map[string]any) field.ErrorList {
	if !conforms(next, c.openAPI) {
		errs = append(errs, schemavalidation.ValidateCustomResource(nil, next, c.whole)...)
	}
	errs = append(errs, listtype.ValidateListSetsAndMaps(nil, c.schema, next)...)
	return c.evaluate(errs, next, nil)
}

func (c *validator) update(errs field.ErrorList, next, old map[string]any, statusOnly bool) field.ErrorList {
	pair := common.NewCorrelatedObject(next, old, &model.Structural{Structural: c.schema})
	status, hasStatus := next["status"]
	switch {
	case conforms(next, c.openAPI):
	case !statusOnly:
		errs = append(errs, schemavalidation.ValidateCustomResourceUpdate(nil, next, old, c.whole, schemavalidation.WithRatcheting(pair))...)
	case hasStatus && c.status != nil:
		errs = append(errs, schemavalidation.ValidateCustomResourceUpdate(field.NewPath("status"), status, old["status"], c.status,
			schemavalidation.WithRatcheting(pair.Key("status")))...)
	}
	duplicates := listtype.ValidateListSetsAndMaps(nil, c.schema, next)
	if len(duplicates) > 0 && len(listtype.ValidateListSetsAndMaps(nil, c.schema, old)) == 0 {
		errs = append(errs, duplicates...)
	}
	return c.evaluate(errs, next, old, cel.WithRatcheting(pair))
}

// evaluate adds the errors of the CEL rules.
func (c *validator) evaluate(errs field.ErrorList, next, old any, options ...cel.Option) field.ErrorList {
	if c.rules == nil {
		return errs
	}
	if slices.ContainsFunc(errs, blocksRules) {
		return append(errs, field.Invalid(nil, nil,
			"some validation rules were not checked because the object was invalid; correct the existing errors to complete validation"))
	}
	ctx, end := celguard.WithCPULimit(context.Background(), c.rulesCPULimit, nil)
	defer end()
	failed, _ := c.rules.Validate(ctx, nil, c.schema, next, old, celconfig.RuntimeCELCostBudget, options...)
	if ctx.Err() != nil && len(failed) > 0 {
		return append(errs, field.Forbidden(nil, "the validation rules take too long; shorten the object's lists, or simplify the rules"))
	}
	return append(errs, failed...)
}

// blocksRules reports whether an error breaks the types or sizes that the rules were compiled for.
func blocksRules(err *field.Error) bool {
	return slices.Contains([]field.ErrorType{field.ErrorTypeTypeInvalid, field.ErrorTypeRequired, field.ErrorTypeNotSupported,
		field.ErrorTypeTooLong, field.ErrorTypeTooMany}, err.Type)
}

func deeperThan(value any, levels int) bool {
	switch value := value.(type) {
	case []any:
		return levels == 0 || slices.ContainsFunc(value, func(item any) bool { return deeperThan(item, levels-1) })
	case map[string]any:
		for _, item := range value {
			if levels == 0 || deeperThan(item, levels-1) {
				return true
			}
		}
	}
	return false
}
