package tokens

import (
	"context"

	authenticationv1 "k8s.io/api/authentication/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Review fills in the status of a TokenReview. An invalid token is reported in the status, so the error is only for a bad
// request.
func (a *Authenticator) Review(ctx context.Context, r *authenticationv1.TokenReview) error {
	if r.Spec.Token == "" {
		return apierrors.NewBadRequest("token is required for TokenReview in authentication")
	}
	r.Status = authenticationv1.TokenReviewStatus{}
	id, err := a.Authenticate(ctx, r.Spec.Token, r.Spec.Audiences)
	if err != nil {
		r.Status.Error = err.Error()
		return nil
	}
	r.Status = authenticationv1.TokenReviewStatus{
		Authenticated: true, Audiences: id.Audiences,
		User: authenticationv1.UserInfo{Username: id.User.Name, UID: id.User.UID, Groups: id.User.Groups,
			Extra: make(map[string]authenticationv1.ExtraValue, len(id.User.Extra))},
	}
	for key, values := range id.User.Extra {
		r.Status.User.Extra[key] = values
	}
	return nil
}
