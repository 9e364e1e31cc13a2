package bearer

import (
	"encoding/base64"
	"net/http"
	"strings"
)

// Token returns the token of a request, or the empty string. It removes a token from the subprotocols of a WebSocket.
func Token(h http.Header) string {
	offered := takeWebSocketToken(h)
	scheme, token, _ := strings.Cut(strings.TrimSpace(h.Get("Authorization")), " ")
	token = strings.TrimSpace(token)
	if strings.EqualFold(scheme, "Bearer") && token != "" {
		return token
	}
	return offered
}

// takeWebSocketToken returns the token that a client offers as a subprotocol, because browsers cannot set headers on a
// WebSocket. It removes that subprotocol, so the token is never echoed or passed on to a node or a pod.
func takeWebSocketToken(h http.Header) (token string) {
	const (
		header = "Sec-Websocket-Protocol"
		prefix = "base64url.bearer.authorization.k8s.io."
	)
	offered := strings.Join(h[header], ",")
	if !strings.Contains(offered, prefix) {
		return ""
	}
	var others []string
	for protocol := range strings.SplitSeq(offered, ",") {
		text, isToken := strings.CutPrefix(strings.TrimSpace(protocol), prefix)
		if !isToken {
			others = append(others, text)
			continue
		}
		// A token that cannot be decoded is removed too, and counts as no token.
		if decoded, err := base64.RawURLEncoding.DecodeString(text); err == nil {
			token = string(decoded)
		}
	}
	h.Set(header, strings.Join(others, ", "))
	return token
}
