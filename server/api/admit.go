package api

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
)

// admitter runs admission and validation for the writes of clients.
type admitter struct {
	chain admission.Chain
	meter Meter
	store admission.Linearizer
}

// validator validates an object after the mutating steps. old is nil for a new object.
type validator func(k *kinds.Kind, obj, old fsm.Value) error

// admit runs the mutating steps, validate (unless it is nil) and the validating steps on one attempt at a write.
func (ad admitter) admit(ctx context.Context, r *request, a *admission.Attributes, validate validator) error {
	defer r.caller.collect(a)
	chain := ad.chain
	if r.sub != nil && r.info.Verb == "create" { // webhooks and policies have seen the body, in admitBody
		chain = chain.Builtin()
	}
	if err := ad.runPhase(ctx, "admit", chain.Mutate, a); err != nil {
		return err
	}
	if validate != nil {
		if err := validate(a.Kind, a.Object, a.Old); err != nil {
			return err
		}
	}
	if err := ad.runPhase(ctx, "validate", chain.Validate, a); err != nil {
		return err
	}
	if a.Kind.Warnings != nil && a.Object != nil && a.Subresource == "" {
		a.Warnings = append(a.Warnings, warningsOf(a)...)
	}
	return nil
}

// warningsOf returns all warnings about a new object or a new generation. If the kind has no generations, it returns only
// the warnings that the update adds.
func warningsOf(a *admission.Attributes) []string {
	switch {
	case a.Old == nil || a.Old.GetGeneration() != a.Object.GetGeneration():
		return a.Kind.Warnings(a.Object)
	case a.Object.GetGeneration() != 0:
		return nil
	}
	alreadyPresent := func(text string) bool { return slices.Contains(a.Kind.Warnings(a.Old), text) }
	return slices.DeleteFunc(a.Kind.Warnings(a.Object), alreadyPresent)
}

// admitBody runs webhooks and policies on a body that is not stored, such as an Eviction, and reports whether they changed
// it. An error rejects the request. The body may have been changed even then.
func (ad admitter) admitBody(ctx context.Context, r *request, op admission.Operation, body runtime.Object, dry bool) (mutated bool, err error) {
	if ad.chain.Dynamic == nil {
		return false, nil
	}
	// A follower or a new leader may lack the newest configuration.
	if err := ad.store.Linearize(ctx); err != nil {
		return false, err
	}
	a := r.attributes(op, r.key(), fsm.View{}, dry)
	a.Body = body
	defer r.caller.collect(a)
	err = admission.Chain{Dynamic: ad.chain.Dynamic}.Run(ctx, a, nil)
	return a.Mutated, err
}

// runPhase runs a phase of admission, and counts it.
func (ad admitter) runPhase(ctx context.Context, phase string, run admission.Step, a *admission.Attributes) error {
	began := time.Now() // metrics use the real clock, not Config.Now
	err := run(ctx, a)
	ad.meter.Admitted(phase, string(a.Operation), err != nil, time.Since(began))
	return err
}

func (r *request) attributes(op admission.Operation, key fsm.Key, v fsm.View, dry bool) *admission.Attributes {
	return &admission.Attributes{
		User: r.user, Operation: op, Kind: r.kind, Namespace: key.Namespace, Name: key.Name,
		Subresource: r.info.Subresource, Verb: r.info.Verb, DryRun: dry, View: v, Caller: r.caller,
	}
}

// outcomeOf translates the result of a proposal for the admission steps, which may hold reservations for the write.
func outcomeOf(res fsm.Result, err error) admission.Outcome {
	switch {
	case isUnknown(err):
		return admission.Unknown
	case err != nil || res.Err != nil:
		return admission.Abandoned
	}
	return admission.Committed
}
