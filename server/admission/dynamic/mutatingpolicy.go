package dynamic

import (
	"context"
	"encoding/json"
	"errors"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds/expression"
)

// mutateByPolicies applies the mutating policies in order. A policy that fails denies the request, unless its failurePolicy
// is Ignore, in which case the error is dropped and the next policy runs.
func (t *attempt) mutateByPolicies(ctx context.Context) error {
	if t.a.Operation == admission.Delete {
		return nil
	}
	all, err := t.invocations(ctx)
	if err != nil {
		return err
	}
	for _, in := range all {
		err := in.mutate(ctx, t)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil && !in.policy.failsOpen {
			return in.deny(t.a, err.Error(), metav1.StatusReasonInvalid)
		}
	}
	return nil
}

// mutate applies the policy's mutations in order. Each sees the result of the mutation before it.
func (in invocation) mutate(ctx context.Context, t *attempt) error {
	key := in.binding.name
	if in.params != nil {
		key += "/" + in.params.GetName()
	}
	if !t.shouldInvoke(key) {
		return nil
	}
	v, err := t.inVersion(ctx, in.kind)
	if err != nil {
		return err
	}
	p := in.policy.programs()
	// holds is also false after an error, and the caller applies the failure policy to that error.
	if holds, err := p.conditionsHold(ctx, t.inputs(v, in.params)); !holds {
		return err
	}
	for _, m := range p.mutations {
		// With failurePolicy Ignore, a mutation that fails is skipped and the next one runs.
		err := in.apply(ctx, t, m)
		if err != nil && !in.policy.failsOpen && !errors.Is(err, jsonpatch.ErrTestFailed) { // a failed test only skips its patch
			return err
		}
	}
	if in.policy.reinvoke {
		t.reinvoke[key] = t.changes
	}
	return nil
}

func (in invocation) apply(ctx context.Context, t *attempt, mutation *expression.Program) error {
	v, err := t.inVersion(ctx, in.kind)
	if err != nil {
		return err
	}
	result, err := in.policy.programs().evalMutation(ctx, mutation, t.inputs(v, in.params))
	if err != nil {
		return err
	}
	data, err := t.mutatedJSON(v, result)
	if err != nil {
		return err
	}
	return t.replace(ctx, v, data, true)
}

func (p *programs) evalMutation(ctx context.Context, mutation *expression.Program, inputs expression.Inputs) (any, error) {
	e, end := p.compiler.Begin(ctx, inputs)
	defer end()
	value, err := e.Eval(mutation)
	if err != nil {
		return nil, err
	}
	return expression.Unstructured(value)
}

// mutatedJSON returns the JSON of v's object after an apply configuration or a JSON patch.
func (t *attempt) mutatedJSON(v *version, mutation any) ([]byte, error) {
	if configuration, ok := mutation.(map[string]any); ok {
		merged, err := t.cfg.Fields.Merge(v.kind, v.object, configuration)
		if err != nil {
			return nil, err
		}
		return json.Marshal(merged)
	}
	data, err := json.Marshal(mutation)
	if err != nil {
		return nil, err
	}
	patch, err := decodePatch(data)
	if err != nil {
		return nil, err
	}
	return applyPatch(v.object, patch)
}
