package dynamic

import (
	"context"
	"sync"

	"github.com/google/cel-go/cel"
	registrationv1 "k8s.io/api/admissionregistration/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/expression"
)

// policy is a validating or a mutating policy.
type policy struct {
	kind, name          string
	match               matcher
	paramKind           *registrationv1.ParamKind
	failsOpen, reinvoke bool
	programs            func() *programs
}

// programs are the compiled expressions of a policy or a webhook.
type programs struct {
	compiler    *expression.Compiler
	conditions  []*expression.Program
	validations []validation
	annotations []annotation
	mutations   []*expression.Program
}

type validation struct {
	spec           registrationv1.Validation
	check, message *expression.Program // message may be nil
}

type annotation struct {
	key   string
	value *expression.Program
}

func parsePolicy(obj fsm.Value) []*policy {
	if p, ok := obj.(*registrationv1.MutatingAdmissionPolicy); ok {
		s := &p.Spec
		return []*policy{{
			kind:      "MutatingAdmissionPolicy",
			name:      p.Name,
			match:     newMatcher(s.MatchConstraints),
			paramKind: s.ParamKind,
			failsOpen: pointsTo(s.FailurePolicy, registrationv1.Ignore),
			reinvoke:  s.ReinvocationPolicy == registrationv1.IfNeededReinvocationPolicy,
			programs:  sync.OnceValue(func() *programs { return compileMutating(s) }),
		}}
	}
	s := &obj.(*registrationv1.ValidatingAdmissionPolicy).Spec
	return []*policy{{
		kind:      "ValidatingAdmissionPolicy",
		name:      obj.GetName(),
		match:     newMatcher(s.MatchConstraints),
		paramKind: s.ParamKind,
		failsOpen: pointsTo(s.FailurePolicy, registrationv1.Ignore),
		programs:  sync.OnceValue(func() *programs { return compileValidating(s) }),
	}}
}

func compile(scope expression.Scope, conditions []registrationv1.MatchCondition, variables []registrationv1.Variable) *programs {
	p := &programs{compiler: expression.NewCompiler(scope)}
	for _, c := range conditions {
		p.conditions = append(p.conditions, p.compiler.Compile(c.Expression, cel.BoolType))
	}
	for _, v := range variables {
		p.compiler.Define(v.Name, v.Expression)
	}
	return p
}

func compileValidating(s *registrationv1.ValidatingAdmissionPolicySpec) *programs {
	p := compile(expression.Scope{HasParams: s.ParamKind != nil}, s.MatchConditions, s.Variables)
	for _, spec := range s.Validations {
		v := validation{spec: spec, check: p.compiler.Compile(spec.Expression, cel.BoolType)}
		if spec.MessageExpression != "" {
			v.message = p.compiler.Compile(spec.MessageExpression, cel.StringType)
		}
		p.validations = append(p.validations, v)
	}
	for _, a := range s.AuditAnnotations {
		p.annotations = append(p.annotations, annotation{a.Key, p.compiler.Compile(a.ValueExpression, cel.StringType, cel.NullType)})
	}
	return p
}

func compileMutating(s *registrationv1.MutatingAdmissionPolicySpec) *programs {
	p := compile(expression.Scope{HasParams: s.ParamKind != nil, HasPatches: true}, s.MatchConditions, s.Variables)
	for _, m := range s.Mutations {
		if m.JSONPatch != nil {
			p.mutations = append(p.mutations, p.compiler.Compile(m.JSONPatch.Expression, expression.JSONPatch))
		} else {
			p.mutations = append(p.mutations, p.compiler.Compile(m.ApplyConfiguration.Expression, expression.ApplyConfiguration))
		}
	}
	return p
}

func (p *programs) conditionsHold(ctx context.Context, inputs expression.Inputs) (bool, error) {
	if len(p.conditions) == 0 {
		return true, nil
	}
	e, end := p.compiler.Begin(ctx, inputs)
	defer end()
	return e.All(p.conditions)
}
