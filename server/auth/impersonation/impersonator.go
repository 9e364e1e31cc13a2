package impersonation

import (
	"context"

	"github.com/holt-project/holt/server/auth"
)

// Authorizer decides about requests.
type Authorizer interface {
	Authorize(ctx context.Context, a auth.Attributes) (allowed bool, reason string)
}

// Refusal is the error for a denied impersonation. It holds the check that failed, and the authorizer's reason.
type Refusal struct {
	Attributes auth.Attributes
	Reason     string
}

func (r *Refusal) Error() string {
	return "user " + r.Attributes.User.Name + " cannot " + r.Attributes.Verb + ": " + r.Reason
}

// Impersonator decides who may act as whom.
type Impersonator struct{ authz Authorizer }

// New returns an Impersonator.
func New(authz Authorizer) *Impersonator { return &Impersonator{authz} }

// As returns the impersonated user if request.User may act as wanted. Otherwise it returns the Refusal from the first mode
// that applies.
func (i *Impersonator) As(ctx context.Context, request auth.Attributes, wanted auth.User) (auth.User, error) {
	var firstErr error
	for _, m := range modes {
		if m.applies != nil && !m.applies(wanted, request.User) {
			continue
		}
		u, err := check{i.authz, m}.user(ctx, request, wanted)
		if err == nil {
			return u, nil
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return auth.User{}, firstErr
}
