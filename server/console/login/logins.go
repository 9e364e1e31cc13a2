package login

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
)

const (
	lifetime = 12 * time.Hour
	// tokenPrefix distinguishes a login's token from a pasted token.
	tokenPrefix = "holt-login."
)

var (
	errLoggedOut = gate.Errorf(http.StatusUnauthorized, "your session has ended, or the token is invalid: log in again")
	errUsed      = gate.Errorf(http.StatusUnauthorized, "the link has expired or was already used: get a new link with holt console --link")
)

// Logins creates, checks and ends logins.
type Logins struct {
	Store     *fsm.Store
	Linearize func(context.Context) error
	Writer    Writer
	// Tokens checks the bearer tokens that the API accepts.
	Tokens auth.Tokens
}

// CatchUp waits until this server has every committed write. Its error is for a user who wants to log in.
func (l *Logins) CatchUp(ctx context.Context) error {
	if err := l.Linearize(ctx); err != nil {
		return fmt.Errorf("logging in needs a leader (to use the console while the cluster has no leader, run holt console without --link): %w", err)
	}
	return nil
}

// NewCode returns a one-time code. With a challenge, the code needs that challenge's verifier.
func (l *Logins) NewCode(ctx context.Context, c Credential, challenge string) (code string, err error) {
	for range maxLoginsPerUser {
		code, err = l.tryNewCode(ctx, record{c, c.expiry(gate.CodeLifetime), challenge})
		// Only a race with another login for the same slot is retried.
		if !lostRace(err) {
			return code, err
		}
	}
	return "", gate.Errorf(http.StatusTooManyRequests, "this user is starting too many logins at once: try again")
}

func (l *Logins) tryNewCode(ctx context.Context, r record) (string, error) {
	if err := l.CatchUp(ctx); err != nil {
		return "", err
	}
	v := l.Store.View()
	c := r.Credential
	if auth.Revoked(v, c.Name) {
		return "", gate.Errorf(http.StatusForbidden, "the user %q is revoked; an administrator can undo that with: kubectl delete secret -n kube-system %s",
			c.Name, auth.RevocationKey(c.Name).Name)
	}
	key, err := KeyOf(v)
	if err != nil {
		return "", err
	}
	slot, err := chooseSlot(v, key, auth.User{Name: c.Name, Groups: c.Groups})
	if err != nil {
		return "", err
	}
	return l.write(ctx, key, asCode, slot, r)
}

// Redeem exchanges a code for a token. Of concurrent calls on any servers, one succeeds.
func (l *Logins) Redeem(ctx context.Context, asked gate.Redemption) (gate.Grant, error) {
	key, err := KeyOf(l.Store.View()) // before read, or a code from an old key could yield a token under the next key
	if err != nil {
		return gate.Grant{}, err
	}
	t, r, err := l.read(ctx, asCode, asked.Code)
	switch {
	case errors.Is(err, errInvalidTicket):
		return gate.Grant{}, errUsed
	case err != nil:
		return gate.Grant{}, err
	case r.Challenge != "" && r.Challenge != oauth2.S256ChallengeFromVerifier(asked.Verifier):
		return gate.Grant{}, gate.Errorf(http.StatusUnauthorized, "this login was started in another tab: log in again")
	}
	r.Expires = r.Credential.expiry(lifetime)
	token, err := l.write(ctx, key, asToken, t, r)
	if lostRace(err) { // another call has redeemed the code first
		return gate.Grant{}, errUsed
	}
	if err != nil {
		return gate.Grant{}, err
	}
	return gate.Grant{Token: tokenPrefix + token, Expires: r.Expires}, nil
}

// User returns the user of a login's token, or of a pasted token. For a login's token, only an error with the status 401
// means that the token is bad. A pasted token gets 401 for every failure, even if it only cannot be checked right now.
func (l *Logins) User(ctx context.Context, token string) (auth.User, error) {
	text, isLogin := strings.CutPrefix(token, tokenPrefix)
	if !isLogin {
		user, err := l.Tokens.User(ctx, token)
		if err != nil {
			return auth.User{}, errLoggedOut
		}
		return user, nil
	}
	_, r, err := l.read(ctx, asToken, text)
	if errors.Is(err, errInvalidTicket) {
		err = errLoggedOut
	}
	if err != nil {
		return auth.User{}, err
	}
	return r.Credential.user(ctx, l.Tokens)
}

// Logout ends a login. An ended login is not an error, and a pasted token stays valid. If only Linearize fails, the login
// has ended anyway, but this server may accept its token until it catches up.
func (l *Logins) Logout(ctx context.Context, token string) error {
	t, _, err := l.read(ctx, asToken, strings.TrimPrefix(token, tokenPrefix))
	if errors.Is(err, errInvalidTicket) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := l.remove(ctx, t.key(), t.Revision); err != nil {
		return err
	}
	return l.Linearize(ctx) // this server then rejects the token at once
}
