package oidc

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

func TestRotation(t *testing.T) {
	i := oidctest.Start(t)
	o := configured(t, entry(i)+bySubject)
	old := i.Token(t, nil)
	asked := start(t, o)
	periodic := start(t, o, func(a *Authenticator) { a.timing.refresh = 20 * time.Millisecond })
	expect(t, asked, old, "{ann ")
	expect(t, periodic, old, "{ann ")
	i.Rotate(t)
	expect(t, asked, i.Token(t, nil), "{ann ")
	expect(t, asked, old, "signature")
	await(t, periodic, old, "signature")
}

func TestHungIssuerDelaysOnlyUnknownKeys(t *testing.T) {
	hung := oidctest.Start(t)
	healthy := oidctest.Start(t)
	o := configured(t, entry(hung)+bySubject+entry(healthy)+bySubject)
	old := hung.Token(t, nil)
	a := start(t, o)
	expect(t, a, old, "{ann ")
	hung.Fault.Store(new(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })))
	unknown := healthy.Token(t, claims{"iss": hung.URL})
	answers := make(chan string, maxWaiting+1)
	for range cap(answers) {
		go func() { answers <- answer(t, a, unknown) }()
	}
	if got := <-answers; !strings.Contains(got, "too many requests") {
		t.Errorf("the first answer: %s", got)
	}
	expect(t, a, old, "{ann ")
	healthy.Rotate(t)
	expect(t, a, healthy.Token(t, nil), "{ann ")
	expect(t, start(t, o, func(a *Authenticator) { a.timing.wait = time.Millisecond }), old, "deadline exceeded")
}

func TestBrokenIssuerKeepsItsKeys(t *testing.T) {
	i := oidctest.Start(t)
	a := start(t, configured(t, entry(i)+bySubject))
	old := i.Token(t, nil)
	unknown := oidctest.Start(t).Token(t, claims{"iss": i.URL})
	expect(t, a, old, "{ann ")
	const discovery = `{"issuer": %q, "jwks_uri": %q}`
	for want, body := range map[string]string{
		"invalid character":    "<html>",
		"larger than":          strings.Repeat(" ", maxDocument+1),
		"must exactly match":   fmt.Sprintf(discovery, i.URL+"/", i.URL),
		"over HTTPS":           fmt.Sprintf(discovery, i.URL, strings.Replace(i.URL, "https", "http", 1)),
		"not return a key set": fmt.Sprintf(discovery, i.URL, i.URL),
	} {
		i.Fault.Store(new(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })))
		await(t, a, unknown, want)
		if _, _, err := a.User(t.Context(), unknown); !errors.Is(err, ErrKeysUnavailable) {
			t.Errorf("got %v, want ErrKeysUnavailable", err)
		}
		expect(t, a, old, "{ann ")
	}
	i.Rotate(t)
	i.Fault.Store(nil)
	await(t, a, i.Token(t, nil), "{ann ")
	withoutCA := start(t, Options{IssuerURL: i.URL, ClientID: "holt", SigningAlgorithms: []string{"ES256"}})
	expect(t, withoutCA, i.Token(t, nil), "failed to verify certificate")
}
