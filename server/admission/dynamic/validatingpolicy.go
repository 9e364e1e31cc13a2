package dynamic

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/google/cel-go/common/types"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds/expression"
)

// maxAudited bounds the failed validations in one audit event.
const maxAudited = 50

// findings collects the results of all validating policies for one attempt.
type findings struct {
	a           *admission.Attributes
	denial      error // the first
	audited     []map[string]any
	annotations map[string][]string
}

// validateByPolicies continues after a denial, so that the warnings and the audit event are complete.
func (t *attempt) validateByPolicies(ctx context.Context) error {
	all, err := t.invocations(ctx)
	if err != nil {
		return err
	}
	f := findings{a: t.a, annotations: map[string][]string{}}
	for _, in := range all {
		// addError and evaluate record failures in f according to the policy's failurePolicy. The first denial is returned
		// at the end.
		if v, err := t.inVersion(ctx, in.kind); err != nil {
			f.addError(in, 0, err)
		} else {
			f.evaluate(ctx, in, t.inputs(v, in.params))
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	if len(f.audited) > 0 {
		// The annotation is left out if it cannot be encoded.
		annotateJSON(t.a, "validation.policy.admission.k8s.io/validation_failure", f.audited)
	}
	for key, values := range f.annotations {
		t.a.Annotations.Add(key, strings.Join(values, ", "))
	}
	return f.denial
}

// evaluate runs one policy and records its results in f. It carries on after a failed validation, so that the warnings and
// audit annotations are complete. An expression that cannot be evaluated counts as a failure, unless the policy's
// failurePolicy is Ignore.
func (f *findings) evaluate(ctx context.Context, in invocation, inputs expression.Inputs) {
	p := in.policy.programs()
	e, end := p.compiler.Begin(ctx, inputs)
	defer end()
	// holds is also false after an error. addError does nothing if err is nil, so a policy that does not match is skipped.
	if holds, err := e.All(p.conditions); !holds {
		f.addError(in, 0, err)
		return
	}
	for i, v := range p.validations {
		if result, err := e.Eval(v.check); err != nil {
			f.addError(in, i, err)
		} else if result != types.True {
			f.add(in, i, v.explain(e), ptr.Deref(v.spec.Reason, metav1.StatusReasonInvalid))
		}
	}
	for _, a := range p.annotations {
		value, err := evalString(e, a.value)
		if err != nil {
			// As in Kubernetes, this error denies the request whatever the binding's actions are. It is dropped if the
			// failurePolicy is Ignore, or if the request is already denied.
			if !in.policy.failsOpen && f.denial == nil {
				f.denial = in.deny(f.a, err.Error(), metav1.StatusReasonInvalid)
			}
			continue
		}
		key := in.policy.name + "/" + a.key
		value = plaintext.Truncate(value, maxAnnotation)
		if value != "" && !slices.Contains(f.annotations[key], value) {
			f.annotations[key] = append(f.annotations[key], value)
		}
	}
}

// evalString returns an empty string if the expression fails or its result is not a string. Only the former is an error.
func evalString(e *expression.Evaluation, p *expression.Program) (string, error) {
	v, err := e.Eval(p)
	text, _ := v.(types.String)
	return strings.TrimSpace(string(text)), err
}

// explain returns the message for a failed validation. It falls back to the fixed message unless the message expression
// yields a single short line.
func (v validation) explain(e *expression.Evaluation) string {
	if v.message != nil {
		text, err := evalString(e, v.message)
		isShortLine := text != "" && len(text) <= maxMessage && !strings.Contains(text, "\n")
		if err == nil && isShortLine {
			return text
		}
	}
	return cmp.Or(strings.TrimSpace(v.spec.Message), "failed expression: "+strings.TrimSpace(v.spec.Expression))
}

// addError applies the failure policy to err, which may be nil.
func (f *findings) addError(in invocation, index int, err error) {
	if err != nil && !in.policy.failsOpen {
		f.add(in, index, err.Error(), metav1.StatusReasonInvalid)
	}
}

// add takes the binding's actions for a failed validation.
func (f *findings) add(in invocation, index int, message string, reason metav1.StatusReason) {
	actions := in.binding.spec.ValidationActions
	for _, action := range actions {
		switch {
		case action == registrationv1.Deny && f.denial == nil:
			f.denial = in.deny(f.a, message, reason)
		case action == registrationv1.Warn:
			warn(f.a, "Validation failed for "+in.String()+": "+message)
		case action == registrationv1.Audit && len(f.audited) < maxAudited:
			f.audited = append(f.audited, map[string]any{
				"message":           plaintext.Truncate(message, maxMessage),
				"policy":            in.policy.name,
				"binding":           in.binding.name,
				"expressionIndex":   index,
				"validationActions": actions,
			})
		}
	}
}
