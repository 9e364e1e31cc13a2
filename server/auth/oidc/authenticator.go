package oidc

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"k8s.io/apiserver/pkg/apis/apiserver"

	"github.com/holt-project/holt/server/auth"
)

// Authenticator finds the users of ID tokens.
type Authenticator struct {
	options    Options
	algorithms []jose.SignatureAlgorithm
	ownIssuer  string
	timing     timing
	log        *slog.Logger
	current    atomic.Pointer[configuration]
}

type timing struct {
	reload  time.Duration // between two readings of the files
	refresh time.Duration // the most between two fetches of keys
	pause   time.Duration // the least between two fetches of keys
	fetch   time.Duration // the most that a fetch takes
	wait    time.Duration // the most that a request waits for a fetch
}

// New reads and validates the configuration, and contacts no issuer. ownIssuer is the issuer of service account tokens,
// which must not be configured.
func New(o Options, ownIssuer string, log *slog.Logger) (*Authenticator, error) {
	algorithms, err := o.algorithms()
	if err != nil {
		return nil, err
	}
	a := &Authenticator{options: o, algorithms: algorithms, ownIssuer: ownIssuer, log: log, timing: timing{
		reload: 2 * time.Second, refresh: 5 * time.Minute, pause: time.Second, fetch: 20 * time.Second, wait: 5 * time.Second,
	}}
	a.current.Store(&configuration{})
	config, err := o.read()
	if err == nil {
		err = a.apply(config)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.source(), err)
	}
	return a, nil
}

// User returns the token's user. known is false if the token names no configured issuer.
func (a *Authenticator) User(ctx context.Context, token string) (user auth.User, known bool, err error) {
	issuers := a.current.Load().issuers
	if len(issuers) == 0 {
		return user, false, nil
	}
	c := unverifiedClaims(token)
	from := issuers[c.issuer()]
	if from == nil {
		return user, false, nil
	}
	err = a.verify(ctx, from, token, c)
	if err == nil {
		user, err = from.mapping.user(c)
	}
	if err != nil {
		return auth.User{}, true, fmt.Errorf("oidc: %w", err)
	}
	return user, true, nil
}

func (a *Authenticator) verify(ctx context.Context, from *issuer, token string, c claims) error {
	signed, err := jose.ParseSignedCompact(token, a.algorithms)
	if err != nil {
		return err
	}
	if err := c.validate(from.audiences, time.Now()); err != nil { // first, so that an old token causes no fetch
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timing.wait)
	defer cancel()
	return from.keys.verify(ctx, signed)
}

// AllowsAnonymous reports whether a request for the path may lack credentials.
func (a *Authenticator) AllowsAnonymous(path string) bool {
	c := a.current.Load().source.Anonymous
	return c == nil || c.Enabled && (len(c.Conditions) == 0 || slices.Contains(c.Conditions, apiserver.AnonymousAuthCondition{Path: path}))
}
