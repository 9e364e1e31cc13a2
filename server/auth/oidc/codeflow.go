package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/oauth2"

	"github.com/holt-project/holt/server/auth"
)

// Client is the console's registration at an issuer. The zero value is a public client, with the first issuer's first audience.
type Client struct {
	// ID selects the first issuer that has it as an audience.
	ID         string
	SecretFile string
	// Scopes come after openid. The default has email, profile and groups, as far as the issuer supports them.
	Scopes []string
}

// Validate fails if the secret cannot be read.
func (c Client) Validate() error {
	_, err := c.secret()
	return err
}

func (c Client) secret() (string, error) {
	if c.SecretFile == "" {
		return "", nil
	}
	content, err := readFile(c.SecretFile)
	if err != nil {
		return "", fmt.Errorf("--console-oidc-client-secret-file: %w", err)
	}
	secret := strings.TrimSpace(string(onlyASCII(content)))
	if secret == "" {
		return "", errors.New("--console-oidc-client-secret-file: the file is empty")
	}
	return secret, nil
}

// Attempt holds the values that both steps of one login share.
type Attempt struct {
	Redirect string `json:"redirect"`
	Verifier string `json:"verifier"`
	Nonce    string `json:"nonce"`
	// WithoutGroups leaves groups out of the default scopes, because the issuer has rejected them.
	WithoutGroups bool `json:"withoutGroups,omitempty"`
}

// CodeFlow gets ID tokens by the authorization code flow with PKCE.
type CodeFlow struct {
	issuers   *Authenticator
	client    Client
	exchanges atomic.Int32
}

// CodeFlow returns the client's flow, which follows the configuration.
func (a *Authenticator) CodeFlow(c Client) *CodeFlow { return &CodeFlow{issuers: a, client: c} }

// Possible reports whether an issuer is configured for the client.
func (f *CodeFlow) Possible() bool { return f.issuer() != nil }

func (f *CodeFlow) issuer() *issuer {
	current := f.issuers.current.Load()
	for _, jwt := range current.source.JWT {
		if f.client.ID == "" || slices.Contains(jwt.Issuer.Audiences, f.client.ID) {
			return current.issuers[jwt.Issuer.URL]
		}
	}
	return nil
}

// config returns the OAuth 2.0 configuration for a login. It uses the discovery document that was fetched with the keys, so
// that unauthenticated visitors cannot cause additional requests to the issuer.
func (f *CodeFlow) config(ctx context.Context, a Attempt) (*oauth2.Config, keySource, error) {
	tokenIssuer := f.issuer()
	if tokenIssuer == nil {
		return nil, keySource{}, errors.New("this server has no OIDC issuer for the console: use holt console --link")
	}
	ctx, cancel := context.WithTimeout(ctx, f.issuers.timing.wait)
	defer cancel()
	latest := tokenIssuer.keys.latest.Load()
	for latest.discovery.Issuer == "" {
		if err := tokenIssuer.keys.refetch(ctx, latest); err != nil {
			return nil, keySource{}, fmt.Errorf("the issuer cannot be reached: %w", err)
		}
		latest = tokenIssuer.keys.latest.Load()
	}
	d := latest.discovery
	if !strings.HasPrefix(d.Authorization, "https://") || !strings.HasPrefix(d.Token, "https://") {
		return nil, keySource{}, errors.New("the issuer must publish https URLs for its authorization_endpoint and token_endpoint")
	}
	scopes := f.client.Scopes
	// A malformed list counts as empty, so no optional scopes are requested by default.
	supported, _ := stringList(d.Scopes)
	if len(scopes) == 0 {
		scopes = []string{"email", "profile"}
		if !a.WithoutGroups {
			scopes = append(scopes, "groups")
		}
		scopes = slices.DeleteFunc(scopes, func(s string) bool { return !slices.Contains(supported, s) })
	}
	config := &oauth2.Config{
		ClientID:    cmp.Or(f.client.ID, tokenIssuer.audiences[0]),
		RedirectURL: a.Redirect,
		Scopes:      append([]string{"openid"}, scopes...),
		Endpoint:    oauth2.Endpoint{AuthURL: d.Authorization, TokenURL: d.Token},
	}
	return config, tokenIssuer.keys.source, nil
}

// URL returns the issuer's page at which the user logs in.
func (f *CodeFlow) URL(ctx context.Context, a Attempt, state string) (string, error) {
	config, _, err := f.config(ctx, a)
	if err != nil {
		return "", err
	}
	return config.AuthCodeURL(state, oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)), nil
}

// Rejected handles the error that the issuer sent instead of a code. It returns an attempt with which the login should start
// over, or the error to show.
//
// An issuer may list a scope that this client is not allowed to request. Keycloak lists those of all clients in the realm,
// and groups is not among a new client's scopes. So a login with the default scopes is tried once more without groups.
func (f *CodeFlow) Rejected(ctx context.Context, a Attempt, code, description string) (Attempt, error) {
	rejection := fmt.Errorf("the OIDC provider rejected the login: %s %.200s", code, description)
	if code != "invalid_scope" {
		return Attempt{}, rejection
	}
	config, _, err := f.config(ctx, a)
	if err != nil {
		return Attempt{}, err
	}
	if len(f.client.Scopes) == 0 && slices.Contains(config.Scopes, "groups") {
		a.WithoutGroups = true
		return a, nil
	}
	return Attempt{}, fmt.Errorf("%w; allow the scopes %q for the client %s at the provider, or set other scopes with --console-oidc-scopes on every server",
		rejection, strings.Join(config.Scopes, " "), config.ClientID)
}

// Exchange returns the verified ID token for the issuer's code, and its user.
func (f *CodeFlow) Exchange(ctx context.Context, a Attempt, code string) (user auth.User, token string, err error) {
	defer f.exchanges.Add(-1)
	if f.exchanges.Add(1) > maxWaiting {
		return user, "", errors.New("too many logins are waiting for the issuer; try again")
	}
	config, source, err := f.config(ctx, a)
	if err != nil {
		return user, "", err
	}
	config.ClientSecret, err = f.client.secret()
	if err != nil {
		return user, "", err
	}
	if config.ClientSecret == "" {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	transport := source.transport(f.issuers.timing.fetch)
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: onlyHTTPS{transport}, Timeout: f.issuers.timing.fetch}
	answer, err := config.Exchange(context.WithValue(ctx, oauth2.HTTPClient, client), code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return user, "", exchangeError(err)
	}
	// A missing ID token leaves token empty, which the check below rejects.
	token, _ = answer.Extra("id_token").(string)
	// If the token belongs to this login but is invalid, err says why, and is returned at the end.
	user, known, err := f.issuers.User(ctx, token)
	if c := unverifiedClaims(token); !known || c.issuer() != source.url || c["nonce"] != a.Nonce {
		return auth.User{}, "", errors.New("the issuer did not send an ID token for this login; log in again")
	}
	return user, token, err
}

// exchangeError omits the issuer's response, because unauthenticated visitors would see it and it may quote the client
// secret.
func exchangeError(err error) error {
	if rejection, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return fmt.Errorf("the issuer rejected the authorization code (%d %.40s); log in again, or check the servers' --console-oidc flags",
			rejection.Response.StatusCode, rejection.ErrorCode)
	}
	return fmt.Errorf("cannot get a token from the issuer: %w", err)
}
