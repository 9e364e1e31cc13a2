package oidc

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

const (
	ownIssuer = "https://own.invalid"
	header    = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt:\n"
	bySubject = "  claimMappings: {username: {claim: sub, prefix: ''}, groups: {claim: groups, prefix: ''}}\n"
)

var quiet = slog.New(slog.DiscardHandler)

func entry(i *oidctest.Issuer) string {
	return fmt.Sprintf("- issuer: {url: %q, certificateAuthority: %q, audiences: [holt, second], audienceMatchPolicy: MatchAny}\n", i.URL, i.AuthorityPEM)
}

func file(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	testkit.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func configured(t *testing.T, jwt string) Options { return Options{ConfigFile: file(t, header+jwt)} }

// start runs an authenticator whose timeouts never strike, unless adjust changes them.
func start(t *testing.T, o Options, adjust ...func(*Authenticator)) *Authenticator {
	t.Helper()
	a, err := New(o, ownIssuer, quiet)
	testkit.Must(t, err)
	a.timing = timing{reload: 20 * time.Millisecond, minInterval: 5 * time.Millisecond, refresh: time.Hour, fetch: time.Hour, wait: time.Hour}
	for _, f := range adjust {
		f(a)
	}
	var wg sync.WaitGroup
	wg.Go(func() { a.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return a
}

// answer is the user as text, the error, or "unknown".
func answer(t *testing.T, a *Authenticator, token string) string {
	switch user, known, err := a.User(t.Context(), token); {
	case !known:
		return "unknown"
	case err != nil:
		return err.Error()
	default:
		return fmt.Sprint(user)
	}
}

func expect(t *testing.T, a *Authenticator, token, want string) {
	t.Helper()
	if got := answer(t, a, token); !strings.Contains(got, want) {
		t.Errorf("claims %.80v: got %s, want %s", unverifiedClaims(token), got, want)
	}
}

func await(t *testing.T, a *Authenticator, token, want string) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; <-time.After(5 * time.Millisecond) {
		if got := answer(t, a, token); strings.Contains(got, want) {
			return
		} else if time.Now().After(end) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}
