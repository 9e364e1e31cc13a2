package auth

import (
	"context"
	"net/http"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/bearer"
)

// Tokens returns the user of a bearer token, or an error if the token is invalid.
type Tokens interface {
	User(ctx context.Context, token string) (User, error)
}

// Requests authenticates by the client certificate, or without one by the bearer token.
type Requests struct {
	Certificates Certificates
	Tokens       Tokens
	// View returns the state in which revoked names and Nodes are looked up (see Refusal). If it is nil, that check is
	// skipped.
	View      func() fsm.View
	ClusterID string
}

// Authenticate returns the request's user, which is anonymous if the request has neither a certificate nor a token. It
// returns an error for an invalid token or a revoked certificate.
func (a Requests) Authenticate(r *http.Request) (User, error) {
	if checked, ok := r.Context().Value(consoleKey{}).(consoleResult); ok {
		return checked.user, checked.err
	}
	// A request without a verified certificate yields the anonymous user, not an error.
	user, err := a.Certificates.Authenticate(r)
	if err != nil {
		return User{}, err
	}
	user.Trusted = user.Privileged()
	if a.View != nil && user.Name != Anonymous {
		if err := Refusal(a.View(), a.ClusterID, r.TLS.VerifiedChains[0][0]); err != nil {
			return User{}, err
		}
	}
	token := bearer.Token(r.Header)
	if user.Name != Anonymous || token == "" {
		return user, nil
	}
	return a.Tokens.User(r.Context(), token)
}
