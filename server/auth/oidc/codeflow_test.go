package oidc

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

func TestAScopeThatTheClientMayNotRequest(t *testing.T) {
	issuer := oidctest.Start(t)
	var keycloak http.HandlerFunc = func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			json.NewEncoder(w).Encode(map[string][]any{"keys": {issuer.Key.Load().Public()}})
			return
		}
		base := "https://" + r.Host
		json.NewEncoder(w).Encode(map[string]any{"issuer": base, "jwks_uri": base + "/keys", "authorization_endpoint": base + "/authorize",
			"token_endpoint": base + "/token", "scopes_supported": []string{"openid", "email", "profile", "groups"}})
	}
	issuer.Fault.Store(&keycloak)
	a := start(t, configured(t, entry(issuer)+bySubject))
	wantScopes := func(flow *CodeFlow, attempt Attempt, want string) {
		t.Helper()
		page, err := flow.URL(t.Context(), attempt, "state")
		testkit.Must(t, err)
		parsed, err := url.Parse(page)
		testkit.Must(t, err)
		if got := parsed.Query().Get("scope"); got != want {
			t.Errorf("the login requests %q, want %q", got, want)
		}
	}
	wantError := func(flow *CodeFlow, attempt Attempt, code, want string) {
		t.Helper()
		if _, err := flow.Rejected(t.Context(), attempt, code, "Invalid scopes"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	flow := a.CodeFlow(Client{})
	wantScopes(flow, Attempt{}, "openid email profile groups")
	retry, err := flow.Rejected(t.Context(), Attempt{}, "invalid_scope", "")
	testkit.Must(t, err)
	wantScopes(flow, retry, "openid email profile")
	wantError(flow, retry, "invalid_scope", "--console-oidc-scopes")
	wantError(flow, Attempt{}, "access_denied", "access_denied")
	wantError(a.CodeFlow(Client{Scopes: []string{"groups"}}), Attempt{}, "invalid_scope", `allow the scopes "openid groups" for the client holt`)
}
