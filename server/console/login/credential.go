package login

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/internal/bearer"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/impersonation"
	"github.com/holt-project/holt/server/auth/oidc"
)

// maxIDToken bounds the size of a login's Secret.
const maxIDToken = 16 << 10

// Credential is the certificate or the ID token that has asked for a login.
type Credential struct {
	Name    string    `json:"name"`
	Expires time.Time `json:"expires"`
	// Groups are those of a certificate.
	Groups []string `json:"groups,omitempty"`
	// IDToken is verified at each use, so that a changed issuer or rule applies to logins too.
	IDToken string `json:"idToken,omitempty"`
}

// CredentialOf returns the credential of a request that the API has authenticated as user.
func CredentialOf(r *http.Request, user auth.User) (Credential, error) {
	sender, _ := auth.Certificates{}.Authenticate(r) // never fails
	hasCertificate := sender.Name != auth.Anonymous
	// An error means malformed impersonation headers, which are rejected like any other impersonation.
	impersonated, err := impersonation.Wanted(r.Header)
	switch {
	case auth.IsFromConsole(r.Context()):
		return Credential{}, gate.Errorf(http.StatusForbidden, "you cannot create a login link from within the console: run holt console --link")
	case err != nil, impersonated != nil, hasCertificate && sender.Name != user.Name:
		return Credential{}, gate.Errorf(http.StatusForbidden, "links are not available with impersonation: run holt console without --link")
	case strings.HasPrefix(user.Name, "system:"): // otherwise every pod could write Secrets
		return Credential{}, gate.Errorf(http.StatusForbidden,
			"links are not available to service accounts or machines: paste the token into the console, or run holt console without --link")
	case hasCertificate:
		return Credential{Name: sender.Name, Groups: sender.Groups, Expires: r.TLS.VerifiedChains[0][0].NotAfter}, nil
	}
	return ofIDToken(user, bearer.Token(r.Header))
}

func ofIDToken(user auth.User, token string) (Credential, error) {
	if len(token) > maxIDToken {
		return Credential{}, gate.Errorf(http.StatusForbidden, "the ID token is larger than 16 KiB: run holt console without --link")
	}
	return Credential{Name: user.Name, IDToken: token, Expires: oidc.Expiry(token)}, nil
}

func (c Credential) user(ctx context.Context, tokens auth.Tokens) (auth.User, error) {
	if c.IDToken == "" {
		return auth.User{Name: c.Name, Groups: c.Groups}, nil
	}
	user, err := tokens.User(ctx, c.IDToken)
	// The token may be valid. The request fails, but not with 401, which would make the browser discard its login.
	if errors.Is(err, oidc.ErrKeysUnavailable) {
		return auth.User{}, fmt.Errorf("this server cannot check the login now: %w", err)
	}
	if err != nil || user.Name != c.Name {
		return auth.User{}, errLoggedOut
	}
	return user, nil
}

// expiry is the end of a lifetime that begins now, or the credential's end if that is earlier.
func (c Credential) expiry(lifetime time.Duration) time.Time {
	return time.Unix(min(time.Now().Add(lifetime).Unix(), c.Expires.Unix()), 0).UTC()
}
