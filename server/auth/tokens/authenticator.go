package tokens

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

// maxToken bounds what is looked at, in bytes; tokens that name many audiences have a few thousand.
const maxToken = 16 << 10

// Why a token is refused. The texts of what is said about valid signatures are Kubernetes' own.
var (
	errMalformed = errors.New("invalid bearer token")
	errSignature = errors.New("invalid bearer token: it has no valid signature of this cluster")
)

// State is what tokens are checked against.
type State interface {
	View() fsm.View
	// Linearize waits until View shows all that was committed before the call.
	Linearize(ctx context.Context) error
}

// Identity is whose a token is.
type Identity struct {
	User auth.User
	// Audiences are those that were asked for and that the token is meant for.
	Audiences []string
}

// External authenticates the tokens of other issuers. known is false for a token of an issuer that it does not know.
type External interface {
	User(ctx context.Context, token string) (user auth.User, known bool, err error)
}

// Authenticator tells whose a bearer token is.
type Authenticator struct {
	// External may be set before the first use. Its tokens are valid for the API's audiences only.
	External External

	authority *Authority
	state     State
	verified  *verified
}

// NewAuthenticator makes an authenticator of the tokens that the authority makes.
func NewAuthenticator(authority *Authority, state State) *Authenticator {
	return &Authenticator{authority: authority, state: state, verified: newVerified()}
}

// Authenticate returns the identity of the token, which must be meant for one of the audiences; none stands for those of
// the API. An error says why the token is invalid, and may be shown to the client.
func (a *Authenticator) Authenticate(ctx context.Context, token string, audiences []string) (Identity, error) {
	if len(audiences) == 0 {
		audiences = a.authority.Audiences()
	}
	if meant := intersection(a.authority.Audiences(), audiences); a.External != nil && len(meant) > 0 {
		if user, known, err := a.External.User(ctx, token); known {
			return Identity{user, meant}, err
		}
	}
	check := a.bootstrap
	switch {
	case len(token) > maxToken:
		return Identity{}, errMalformed
	case isJWT(token):
		check = a.account
	}
	id, err := check(a.state.View(), token, audiences)
	var s staleError
	if !errors.As(err, &s) {
		return id, err
	}
	if err := a.state.Linearize(ctx); err != nil {
		return Identity{}, fmt.Errorf("the token cannot be checked now: %w", err)
	}
	return check(a.state.View(), token, audiences)
}

// staleError is a refusal that an old view may have caused.
type staleError string

func (e staleError) Error() string { return string(e) }

// account checks the token of a service account.
func (a *Authenticator) account(v fsm.View, token string, audiences []string) (Identity, error) {
	keys, err := a.authority.keys.of(v)
	if err != nil {
		return Identity{}, err
	}
	c, err := a.verified.claims(keys, token)
	if err != nil {
		return Identity{}, err
	}
	named := c.Audience
	legacy := c.Issuer == legacyIssuer
	switch {
	case !legacy && (c.Issuer != a.authority.issuer || c.Kubernetes == nil || c.Expiry == nil):
		return Identity{}, errMalformed
	case legacy:
		named = a.authority.Audiences()
	}
	meant := intersection(named, audiences)
	if len(meant) == 0 {
		return Identity{}, fmt.Errorf("token audiences %q is invalid for the target audiences %q", named, audiences)
	}
	now := a.authority.now()
	if err := inTime(c, now); err != nil {
		return Identity{}, err
	}
	var user auth.User
	if legacy {
		user, err = legacyUser(v, c, token, now)
	} else {
		user, err = boundUser(v, c, now)
	}
	if err != nil {
		return Identity{}, err
	}
	return Identity{user, meant}, nil
}

// inTime allows for clocks that differ by a minute, as Kubernetes does.
func inTime(c *claims, now time.Time) error {
	switch err := c.Validate(jwt.Expected{Time: now}); {
	case errors.Is(err, jwt.ErrExpired):
		return errors.New("service account token has expired")
	case errors.Is(err, jwt.ErrNotValidYet):
		return errors.New("service account token is not valid yet")
	case errors.Is(err, jwt.ErrIssuedInTheFuture):
		return errors.New("service account token is issued in the future")
	default:
		return err
	}
}

// intersection are the wanted audiences that are named, in the order of the named ones.
func intersection(named, wanted []string) []string {
	var both []string
	for _, name := range named {
		if slices.Contains(wanted, name) {
			both = append(both, name)
		}
	}
	return both
}

// User returns the user that a token for the API stands for.
func (a *Authenticator) User(ctx context.Context, token string) (auth.User, error) {
	id, err := a.Authenticate(ctx, token, nil)
	return id.User, err
}
