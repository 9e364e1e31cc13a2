package login

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/holt-project/holt/console/gate"
	"github.com/holt-project/holt/server/auth/oidc"
)

// flowLifetime is how long a user may take at the issuer.
const flowLifetime = 10 * time.Minute

// state travels through the issuer, encrypted. So beginning a login stores nothing, and any server can finish it.
type state struct {
	Attempt   oidc.Attempt `json:"attempt"`
	Challenge string       `json:"challenge"`
	Expires   int64        `json:"expires"`
}

// OIDC serves gate.PathOIDC and gate.PathCallback. Every answer is a redirect, because the browser navigates to these paths.
func (l *Logins) OIDC(flow *oidc.CodeFlow) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		step := begin
		next := ""
		if r.URL.Path == gate.PathCallback {
			step = l.finish
		}
		key, err := KeyOf(l.Store.View())
		if err == nil {
			next, err = step(r, flow, key.For("state"))
		}
		// The redirect takes any error to the console's page, in the URL's fragment.
		if err != nil {
			next = "/#error=" + strings.ReplaceAll(url.QueryEscape(fmt.Sprintf("%.500s", err)), "+", "%20")
		}
		w.Header().Set("Location", next)
		w.WriteHeader(http.StatusFound)
	})
}

func begin(r *http.Request, flow *oidc.CodeFlow, key Key) (string, error) {
	challenge := r.URL.Query().Get("challenge")
	if sum, err := base64.RawURLEncoding.DecodeString(challenge); err != nil || len(sum) != sha256.Size {
		return "", errors.New("the challenge must be a SHA-256 hash, encoded as unpadded base64url: start the login from the console's page")
	}
	attempt := oidc.Attempt{Redirect: gate.Origin(r) + gate.PathCallback, Verifier: oauth2.GenerateVerifier(), Nonce: rand.Text()}
	s := state{Attempt: attempt, Challenge: challenge, Expires: time.Now().Add(flowLifetime).Unix()}
	return flow.URL(r.Context(), attempt, key.seal(s))
}

func (l *Logins) finish(r *http.Request, flow *oidc.CodeFlow, key Key) (string, error) {
	var s state
	query := r.URL.Query()
	switch {
	case !key.open(query.Get("state"), &s), time.Now().Unix() > s.Expires, s.Attempt.Redirect != gate.Origin(r)+gate.PathCallback:
		return "", errors.New("the login took too long, or was not started from this console: log in again")
	case query.Has("error"):
		retry, err := flow.Rejected(r.Context(), s.Attempt, query.Get("error"), query.Get("error_description"))
		if err != nil {
			return "", err
		}
		s.Attempt = retry
		return flow.URL(r.Context(), retry, key.seal(s))
	}
	user, token, err := flow.Exchange(r.Context(), s.Attempt, query.Get("code"))
	if err != nil {
		return "", err
	}
	credential, err := ofIDToken(user, token)
	if err != nil {
		return "", err
	}
	code, err := l.NewCode(r.Context(), credential, s.Challenge)
	if err != nil {
		return "", err
	}
	return gate.Link("", code), nil
}
