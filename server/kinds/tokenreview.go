package kinds

import (
	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
)

// tokenReview returns the kind that asks which user a bearer token belongs to.
func tokenReview() *Kind {
	return &Kind{
		GVK:      authenticationv1.SchemeGroupVersion.WithKind("TokenReview"),
		Resource: "tokenreviews", Singular: "tokenreview",
		ReviewOnly: true,
		New:        func() fsm.Value { return &authenticationv1.TokenReview{} },
	}
}

// tokenRequest is the subresource by which a service account gets a token.
func tokenRequest() Subresource {
	return Subresource{
		GVK:        authenticationv1.SchemeGroupVersion.WithKind("TokenRequest"),
		New:        func() runtime.Object { return &authenticationv1.TokenRequest{} },
		ReviewOnly: true,
	}
}
