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
	secret := strings.TrimSpace(string(onlyASCII(content)))
	if err != nil || secret == "" {
		return "", fmt.Errorf("--console-oidc-client-secret-file: %w", cmp.Or(err, errors.New("the file is empty")))
	}
	return secret, nil
}

// Attempt holds the values that both steps of one login share.
type Attempt struct {
	Redirect string `json:"redirect"`
	Verifier string `json:"verifier"`
	Nonce    string `json:"nonce"`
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

// config uses the discovery document that came with the keys, so that strangers cause no further requests to the issuer.
func (f *CodeFlow) config(ctx context.Context, a Attempt) (*oauth2.Config, keySource, error) {
	from := f.issuer()
	if from == nil {
		return nil, keySource{}, errors.New("this server has no OIDC issuer for the console: use holt console --link")
	}
	ctx, cancel := context.WithTimeout(ctx, f.issuers.timing.wait)
	defer cancel()
	latest := from.keys.latest.Load()
	for ; latest.discovery.Issuer == ""; latest = from.keys.latest.Load() {
		if err := from.keys.refetch(ctx, latest); err != nil {
			return nil, keySource{}, fmt.Errorf("the issuer cannot be reached: %w", err)
		}
	}
	d := latest.discovery
	scopes := f.client.Scopes
	if !strings.HasPrefix(d.Authorization, "https://") || !strings.HasPrefix(d.Token, "https://") {
		return nil, keySource{}, errors.New("the issuer must publish an authorization_endpoint and a token_endpoint with https")
	}
	supported, _ := stringList(d.Scopes)
	if len(scopes) == 0 {
		scopes = slices.DeleteFunc([]string{"email", "profile", "groups"}, func(s string) bool { return !slices.Contains(supported, s) })
	}
	return &oauth2.Config{ClientID: cmp.Or(f.client.ID, from.audiences[0]), RedirectURL: a.Redirect, Scopes: append([]string{"openid"}, scopes...),
		Endpoint: oauth2.Endpoint{AuthURL: d.Authorization, TokenURL: d.Token}}, from.keys.source, nil
}

// URL returns the issuer's page at which the user logs in.
func (f *CodeFlow) URL(ctx context.Context, a Attempt, state string) (string, error) {
	config, _, err := f.config(ctx, a)
	if err != nil {
		return "", err
	}
	return config.AuthCodeURL(state, oauth2.S256ChallengeOption(a.Verifier), oauth2.SetAuthURLParam("nonce", a.Nonce)), nil
}

// Exchange returns the verified ID token for the issuer's code, and its user.
func (f *CodeFlow) Exchange(ctx context.Context, a Attempt, code string) (user auth.User, token string, err error) {
	defer f.exchanges.Add(-1)
	if f.exchanges.Add(1) > maxWaiting {
		return user, "", errors.New("too many logins wait for the issuer: try again")
	}
	config, source, err := f.config(ctx, a)
	if err == nil {
		config.ClientSecret, err = f.client.secret()
	}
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
	token, _ = answer.Extra("id_token").(string)
	user, known, err := f.issuers.User(ctx, token)
	if c := unverifiedClaims(token); !known || c.issuer() != source.url || c["nonce"] != a.Nonce {
		return auth.User{}, "", errors.New("the issuer has sent no ID token for this login: log in again")
	}
	return user, token, err
}

// exchangeError omits the issuer's answer, which strangers would see and which may quote the client's secret.
func exchangeError(err error) error {
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return fmt.Errorf("the issuer refuses the code (%d %.40s): log in again, or check the servers' --console-oidc flags",
			refusal.Response.StatusCode, refusal.ErrorCode)
	}
	return fmt.Errorf("the issuer gives no token: %w", err)
}
