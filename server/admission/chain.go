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

// Chain holds all admission steps, grouped by when they run.
type Chain struct {
	// Mutating steps run first. They run again after a webhook or policy has changed the object.
	Mutating []Step
	// Completing steps run once, after all other changes and before validation.
	Completing []Step
	// Validating steps run after validation and may reject the write, but not change it.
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
	if err := Run(ctx, c.Mutating, a); err != nil {
		return err
	}
	if c.Dynamic != nil {
		if err := c.Dynamic.Mutate(ctx, a, c.Mutating); err != nil {
			return err
		}
	}
	return Run(ctx, c.Completing, a)
}

// Validate runs the part of the chain after validation.
func (c Chain) Validate(ctx context.Context, a *Attributes) error {
	if err := Run(ctx, c.Validating, a); err != nil {
		return err
	}
	if c.Dynamic != nil {
		if err := c.Dynamic.Validate(ctx, a); err != nil {
			return err
		}
	}
	if c.Limits != nil {
		if err := c.Limits(ctx, a); err != nil {
			return err
		}
	}
	return Run(ctx, c.Final, a)
}

// Run runs the whole chain around validate, which may be nil.
func (c Chain) Run(ctx context.Context, a *Attributes, validate func() error) error {
	if err := c.Mutate(ctx, a); err != nil {
		return err
	}
	if validate != nil {
		if err := validate(); err != nil {
			return err
		}
	}
	return c.Validate(ctx, a)
}

// AfterWebhooks returns a step that repeats check on the current state if a webhook was called, because the state may have
// changed during a slow call.
func AfterWebhooks(store Viewer, check Step) Step {
	return func(ctx context.Context, a *Attributes) error {
		if !a.CalledWebhook {
			return nil
		}
		a.View = store.View()
		return check(ctx, a)
	}
}
