package main

import (
	"cmp"
	"context"
	"errors"

	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// webhooks defaults the salutation, and requires a recipient.
type webhooks struct{}

func (webhooks) Default(_ context.Context, g *Greeting) error {
	g.Spec.Salutation = cmp.Or(g.Spec.Salutation, "Hello")
	return nil
}

func (webhooks) ValidateCreate(_ context.Context, g *Greeting) (admission.Warnings, error) {
	if g.Spec.Recipient == "" {
		return nil, errors.New("a greeting needs a recipient")
	}
	return nil, nil
}

func (w webhooks) ValidateUpdate(ctx context.Context, _, g *Greeting) (admission.Warnings, error) {
	return w.ValidateCreate(ctx, g)
}

func (webhooks) ValidateDelete(context.Context, *Greeting) (admission.Warnings, error) {
	return nil, nil
}
