package auth

import (
	"context"
	"crypto/x509"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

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
// returns an error for an invalid token, and for a certificate that is revoked or has expired.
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
	if user.Name != Anonymous {
		if err := a.checkCertificate(user, r.TLS.VerifiedChains[0][0]); err != nil {
			return User{}, err
		}
	}
	token := bearer.Token(r.Header)
	if user.Name != Anonymous || token == "" {
		return user, nil
	}
	return a.Tokens.User(r.Context(), token)
}

// checkCertificate checks what can change after the handshake, because a client can keep its connection open indefinitely.
// The expiry of a server's certificate is ignored, because a server can sign a new one for itself.
func (a Requests) checkCertificate(user User, cert *x509.Certificate) error {
	if time.Now().After(cert.NotAfter) && !user.In(ServersGroup) {
		return apierrors.NewUnauthorized("the client certificate has expired, or the server's clock is wrong")
	}
	if a.View == nil {
		return nil
	}
	return Refusal(a.View(), a.ClusterID, cert)
}
