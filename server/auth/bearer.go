package auth

import (
	"context"
	"encoding/base64"
	"net/http"
	"strings"

	"github.com/holt-project/holt/fsm"
)

// Tokens tells whose a bearer token is. An error refuses it.
type Tokens interface {
	User(ctx context.Context, token string) (User, error)
}

// Requests authenticates by the client certificate, or without one by the bearer token.
type Requests struct {
	Certificates Certificates
	Tokens       Tokens
	// View, unless nil, has the revoked names and the Nodes. See Refusal.
	View      func() fsm.View
	ClusterID string
}

// Authenticate returns the user, the anonymous one for a request that carries neither, or an error for a bad token or a
// revoked certificate.
func (a Requests) Authenticate(r *http.Request) (User, error) {
	user, err := a.Certificates.Authenticate(r)
	user.Trusted = user.Privileged()
	if a.View != nil && user.Name != Anonymous {
		if err := Refusal(a.View(), a.ClusterID, r.TLS.VerifiedChains[0][0]); err != nil {
			return User{}, err
		}
	}
	token, ok := bearer(r.Header.Get("Authorization"))
	if offered := takeWebSocketToken(r.Header); !ok && offered != "" {
		token, ok = offered, true
	}
	if err != nil || user.Name != Anonymous || !ok {
		return user, err
	}
	return a.Tokens.User(r.Context(), token)
}

// bearer reads the header of a request that carries a token.
func bearer(header string) (token string, ok bool) {
	scheme, token, _ := strings.Cut(strings.TrimSpace(header), " ")
	token = strings.TrimSpace(token)
	return token, strings.EqualFold(scheme, "Bearer") && token != ""
}

// takeWebSocketToken returns the token that a client offers as a subprotocol, because browsers cannot set headers on a
// WebSocket. It removes that subprotocol, so the token is never echoed or passed on to a node or a pod.
func takeWebSocketToken(h http.Header) (token string) {
	const header, prefix = "Sec-Websocket-Protocol", "base64url.bearer.authorization.k8s.io."
	offered := strings.Join(h[header], ",")
	if !strings.Contains(offered, prefix) {
		return ""
	}
	var others []string
	for protocol := range strings.SplitSeq(offered, ",") {
		if text, found := strings.CutPrefix(strings.TrimSpace(protocol), prefix); !found {
			others = append(others, text)
		} else if decoded, err := base64.RawURLEncoding.DecodeString(text); err == nil {
			token = string(decoded)
		}
	}
	h.Set(header, strings.Join(others, ", "))
	return token
}
