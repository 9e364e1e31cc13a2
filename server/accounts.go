package server

import (
	"context"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth/oidc"
	"github.com/holt-project/holt/server/auth/tokens"
)

// tokenAnswers answers TokenRequests and TokenReviews.
func tokenAnswers(issuer *tokens.Authority, reader *tokens.Authenticator) map[schema.GroupVersionKind]api.Answer {
	v1 := authenticationv1.SchemeGroupVersion
	return map[schema.GroupVersionKind]api.Answer{
		v1.WithKind("TokenRequest"): func(_ context.Context, q api.Review) error {
			return issuer.Issue(q.View, q.Object.(*corev1.ServiceAccount), q.Body.(*authenticationv1.TokenRequest))
		},
		v1.WithKind("TokenReview"): func(ctx context.Context, q api.Review) error {
			return reader.Review(ctx, q.Body.(*authenticationv1.TokenReview))
		},
	}
}

// needsCredentials exempts the routes for joining: a new machine has only its join token, which these routes check.
func needsCredentials(config *oidc.Authenticator) func(path string) bool {
	return func(path string) bool {
		return path != join.PathCA && path != join.PathJoin && !config.AllowsAnonymous(path)
	}
}

// missingSigningKeys returns a Secret with a new key that signs tokens. It returns nil if the state has such a Secret.
func missingSigningKeys(v fsm.View) (*corev1.Secret, error) {
	if tokens.Stored(v) {
		return nil, nil
	}
	key, err := tokens.NewKey()
	if err != nil {
		return nil, err
	}
	return tokens.Ring{key}.Secret()
}
