package sshinstall

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

func newIdentity(t *testing.T) pki.Identity {
	t.Helper()
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := authority.Issue(pki.Subject{User: "ann"}, time.Now())
	testkit.Must(t, err)
	return pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}
}

func save(t *testing.T, paths, authority, url string) string {
	t.Helper()
	r := &run{Options: Options{Kubeconfig: paths}}
	testkit.Must(t, r.chooseContext([]byte(authority)))
	addresses := kubeconfig.Addresses{URLs: []string{url}}
	id := newIdentity(t)
	id.AuthorityPEM = []byte(authority)
	_, err := addContexts(r.kubeconfigFiles, r.contextName, addresses, id)
	testkit.Must(t, err)
	return r.contextName
}

func TestOtherContextsSurvive(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "config")
	other := filepath.Join(dir, "other")
	link := filepath.Join(dir, "link")
	testkit.Must(t, os.WriteFile(file, []byte(`{current-context: work, future: kept,
clusters: [{name: work, cluster: {server: "https://work"}}], contexts: [{name: work, context: {cluster: work, user: me}}],
users: [{name: me, user: {client-key: relative.key}}]}`), 0o644))
	testkit.Must(t, os.WriteFile(other, []byte(`contexts: [{name: holt-2, context: {cluster: x, user: x}}]`), 0o600))
	testkit.Must(t, os.Symlink(file, link))
	paths := link + string(filepath.ListSeparator) + other

	names := []string{save(t, paths, "A", "https://old"), save(t, paths, "B", "https://b"), save(t, paths, "A", "https://new")}
	if got := fmt.Sprint(names); got != "[holt2 holt3 holt2]" {
		t.Errorf("the contexts are called %s", got)
	}
	content, err := os.ReadFile(file)
	testkit.Must(t, err)
	wantText(t, string(content), "current-context: work", "future: kept", "https://work", "client-key: relative.key", "https://b", "https://new")
	renewed, err := kubeconfig.LoadContext(paths, "holt2")
	testkit.Must(t, err)
	if got := fmt.Sprint(renewed.Addresses().URLs); got != "[https://new https://old]" {
		t.Errorf("after a run with another server, the context has %s", got)
	}
	info, err := os.Stat(file)
	testkit.Must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the file has the mode %v", info.Mode())
	}

	for _, name := range []string{"work", "holt3"} {
		r := &run{Options: Options{Kubeconfig: paths, Context: name}}
		wantText(t, fmt.Sprint(r.chooseContext([]byte("A"))), "already uses the name")
	}
}

func TestAContextWithAnUntrustedServerDoesNotWork(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	file := filepath.Join(t.TempDir(), "new", "config")
	name := save(t, file, "", server.URL)
	wantText(t, fmt.Sprint(tryContext(t.Context(), file, name)), "certificate")
}

func TestAServerCannotClaimAnotherClustersCA(t *testing.T) {
	id := newIdentity(t)
	id.AuthorityPEM = newIdentity(t).AuthorityPEM
	_, err := identityIn(string(id.Kubeconfig("https://a", "ann")))
	wantText(t, fmt.Sprint(err), "has not signed")

	id.Pair = pki.Pair{}
	_, err = identityIn(string(id.Kubeconfig("https://a", "ann")))
	wantText(t, fmt.Sprint(err), "certificate and key")
}
