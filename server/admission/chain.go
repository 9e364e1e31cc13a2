package admission

import (
	"context"

	"github.com/holt-project/holt/server/kinds"
)

// Dynamic is the admission that API objects configure: webhooks and policies.
type Dynamic interface {
	// Empty reports whether the cluster has no webhook and no policy.
	Empty() bool
	// MayCall reports whether admitting such a write may call a webhook.
	MayCall(k *kinds.Kind, op Operation, subresource string) bool
	// Mutate applies the mutating policies and webhooks. After a change it runs the built-in steps again.
	Mutate(ctx context.Context, a *Attributes, builtin []Step) error
	// Validate applies the validating policies and webhooks.
	Validate(ctx context.Context, a *Attributes) error
}

// Chain is all of admission.
type Chain struct {
	// Mutating steps run first. They run again after a webhook or policy has changed the object.
	Mutating []Step
	// Completing steps run once, after all other changes and before validation.
	Completing []Step
	// Validating steps run after validation and only refuse.
	Validating []Step
	// Limits runs before Final, unless it is nil. Control loops also run it for some updates, which pass no other step.
	Limits Step
	// Final steps run after the last webhook, so no webhook prolongs their reservations.
	Final []Step
	// Subresource steps run for ReviewOnly subresources. Any server serves these requests, so the steps may not depend
	// on being the leader.
	Subresource []Step
	// Dynamic may be nil.
	Dynamic Dynamic
}

// Builtin returns the chain without webhooks and policies.
func (c Chain) Builtin() Chain {
	c.Dynamic = nil
	return c
}

// Mutate runs the part of the chain before validation.
func (c Chain) Mutate(ctx context.Context, a *Attributes) error {
	err := Run(ctx, c.Mutating, a)
	if err == nil && c.Dynamic != nil {
		err = c.Dynamic.Mutate(ctx, a, c.Mutating)
	}
	if err != nil {
		return err
	}
	return Run(ctx, c.Completing, a)
}

// Validate runs the part of the chain after validation.
func (c Chain) Validate(ctx context.Context, a *Attributes) error {
	err := Run(ctx, c.Validating, a)
	if err == nil && c.Dynamic != nil {
		err = c.Dynamic.Validate(ctx, a)
	}
	if err == nil && c.Limits != nil {
		err = c.Limits(ctx, a)
	}
	if err != nil {
		return err
	}
	return Run(ctx, c.Final, a)
}

// Run runs the whole chain around validate, which may be nil.
func (c Chain) Run(ctx context.Context, a *Attributes, validate func() error) error {
	err := c.Mutate(ctx, a)
	if err == nil && validate != nil {
		err = validate()
	}
	if err != nil {
		return err
	}
	return c.Validate(ctx, a)
}

// AfterWebhooks returns a step that repeats check on the present state if a webhook was called, which can take long.
func AfterWebhooks(store Viewer, check Step) Step {
	return func(ctx context.Context, a *Attributes) error {
		if !a.CalledWebhook {
			return nil
		}
		a.View = store.View()
		return check(ctx, a)
	}
}
