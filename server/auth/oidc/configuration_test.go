package oidc

import (
	"bufio"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"

	authenticationcel "k8s.io/apiserver/pkg/authentication/cel"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

func TestReload(t *testing.T) {
	first := oidctest.Start(t)
	second := oidctest.Start(t)
	o := configured(t, entry(first)+bySubject)
	replace := func(jwt string) { testkit.Must(t, os.Rename(file(t, header+jwt), o.ConfigFile)) }
	logged, log, err := os.Pipe()
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, errors.Join(log.Close(), logged.Close())) })
	a := start(t, o, func(a *Authenticator) {
		a.log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}))
	})
	replace(entry(second))
	if line, err := bufio.NewReader(logged).ReadString('\n'); !strings.Contains(line, "claimMappings.username") {
		t.Errorf("logged %q, %v", line, err)
	}
	expect(t, a, first.Token(t, nil), "{ann ")

	first.Fault.Store(new(http.HandlerFunc(http.NotFound)))
	replace(entry(first) + bySubject + entry(second) + bySubject)
	await(t, a, second.Token(t, nil), "{ann ")
	expect(t, a, first.Token(t, nil), "{ann ")

	before := a.AllowsAnonymous("/livez")
	replace("anonymous: {enabled: false}\n")
	await(t, a, first.Token(t, nil), "unknown")
	if !before || a.AllowsAnonymous("/livez") {
		t.Error("anonymous requests do not follow the file")
	}
}

func TestInvalidOptions(t *testing.T) {
	i := oidctest.Start(t)
	for want, o := range map[string]Options{
		"both --oidc-issuer-url and --oidc-client-id are required": {ClientID: "a"},
		"cannot be combined": {ConfigFile: "a", GroupsClaim: "b"},
		"choose from":        {SigningAlgorithms: []string{"HS256"}},
		"must be https":      {IssuerURL: "http://a.invalid", ClientID: "a"},
		"disallowed":         {IssuerURL: ownIssuer, ClientID: "a"},
		"is empty":           {IssuerURL: i.URL, ClientID: "a", CAFile: file(t, "")},
		"not a regular file": {ConfigFile: t.TempDir()},
		"must have kind":     {ConfigFile: file(t, "")},
		"unknown field":      configured(t, entry(i)+bySubject+"  claimRules: []"),
		"Duplicate":          configured(t, strings.Repeat(entry(i)+bySubject, 2)),
		"compilation failed": configured(t, entry(i)+"  claimMappings: {username: {expression: '('}}"),
		"email_verified":     configured(t, entry(i)+"  claimMappings: {username: {expression: claims.email}}"),
	} {
		if _, err := New(o, ownIssuer, quiet); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestFilesFromWindows(t *testing.T) {
	i := oidctest.Start(t)
	for _, encode := range []func(string) string{
		func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") + "\x00" },
	} {
		expect(t, start(t, Options{ConfigFile: file(t, encode(header+entry(i)+bySubject))}), i.Token(t, nil), "{ann ")
		o := Options{IssuerURL: i.URL, ClientID: "holt", SigningAlgorithms: []string{"ES256"}, CAFile: file(t, encode(i.AuthorityPEM))}
		expect(t, start(t, o), i.Token(t, nil), "#ann ")
	}
}

func TestPlainClaimsNeedNoCEL(t *testing.T) {
	original := guardedCompiler
	t.Cleanup(func() { guardedCompiler = original })
	guardedCompiler = func() (authenticationcel.Compiler, error) { return nil, errors.New("the environment was built") }
	i := oidctest.Start(t)
	expect(t, start(t, configured(t, entry(i)+bySubject)), i.Token(t, nil), "{ann ")
}
