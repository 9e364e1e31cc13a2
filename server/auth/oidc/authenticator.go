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
	reload      time.Duration // how often the files are read
	refresh     time.Duration // the longest interval between two fetches of the keys
	minInterval time.Duration // the shortest interval between two fetches of the keys
	fetch       time.Duration // the timeout of a fetch
	wait        time.Duration // how long a request waits for a fetch
}

// New reads and validates the configuration, without contacting any issuer. ownIssuer is the issuer of service account
// tokens, which must not be configured.
func New(o Options, ownIssuer string, log *slog.Logger) (*Authenticator, error) {
	algorithms, err := o.algorithms()
	if err != nil {
		return nil, err
	}
	a := &Authenticator{
		options:    o,
		algorithms: algorithms,
		ownIssuer:  ownIssuer,
		log:        log,
		timing: timing{
			reload:      2 * time.Second,
			refresh:     5 * time.Minute,
			minInterval: time.Second,
			fetch:       20 * time.Second,
			wait:        5 * time.Second,
		},
	}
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

// User returns the token's user. known is false if the token's issuer is not configured.
func (a *Authenticator) User(ctx context.Context, token string) (user auth.User, known bool, err error) {
	issuers := a.current.Load().issuers
	if len(issuers) == 0 {
		return user, false, nil
	}
	// A token that cannot be decoded has no claims, so its issuer counts as unknown.
	c := unverifiedClaims(token)
	tokenIssuer := issuers[c.issuer()]
	if tokenIssuer == nil {
		return user, false, nil
	}
	err = a.verify(ctx, tokenIssuer, token, c)
	if err == nil {
		user, err = tokenIssuer.mapping.user(c)
	}
	if err != nil {
		return auth.User{}, true, fmt.Errorf("oidc: %w", err)
	}
	return user, true, nil
}

func (a *Authenticator) verify(ctx context.Context, tokenIssuer *issuer, token string, c claims) error {
	signed, err := jose.ParseSignedCompact(token, a.algorithms)
	if err != nil {
		return err
	}
	if err := c.validate(tokenIssuer.audiences, time.Now()); err != nil { // before the signature, so that an expired token causes no fetch
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timing.wait)
	defer cancel()
	return tokenIssuer.keys.verify(ctx, signed)
}

// AllowsAnonymous reports whether a request for the path may lack credentials.
func (a *Authenticator) AllowsAnonymous(path string) bool {
	c := a.current.Load().source.Anonymous
	if c == nil {
		return true
	}
	if !c.Enabled {
		return false
	}
	return len(c.Conditions) == 0 || slices.Contains(c.Conditions, apiserver.AnonymousAuthCondition{Path: path})
}
