package server_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/credentials"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
	"github.com/holt-project/holt/server/backup"
)

// documentedLogin writes the example of docs/operate/login.md, for the test's issuer.
func documentedLogin(t *testing.T, issuer *oidctest.Issuer) string {
	page, err := os.ReadFile("../docs/operate/login.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	before, after, found := strings.Cut(example, "https://login.example.com")
	if !found {
		t.Fatal("the page has another issuer")
	}
	path := filepath.Join(t.TempDir(), "authentication.yaml")
	if err := os.WriteFile(path, fmt.Appendf(nil, "%s%s\n    certificateAuthority: %q%s", before, issuer.URL, issuer.AuthorityPEM, after), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLoginByOIDC(t *testing.T) {
	t.Parallel()
	issuer := oidctest.Start(t)
	first := config(t, "s1")
	second := config(t, "s2")
	first.Authentication.ConfigFile = documentedLogin(t, issuer)
	run(t, first)
	admin := api(t, first)
	err := admin.Create(t.Context(), rbacv1.SchemeGroupVersion.WithResource("rolebindings"), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "devs"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "cluster-admin"}, Subjects: []rbacv1.Subject{{Kind: "Group", Name: "staff:devs"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := admin.Create(t.Context(), configMaps, note("a")); err != nil {
		t.Fatal(err)
	}
	second.Authentication = first.Authentication
	second.Token = readToken(t, first, "server-token")
	second.Join = []string{fmt.Sprintf("https://%s:%d", first.Bind, first.Port)}
	run(t, second)
	ann := issuer.Token(t, map[string]any{"email": "ann@example.com", "hd": "example.com", "groups": "devs"})
	for i, r := range []struct {
		token, method, path string
		want                int
	}{
		{ann, http.MethodDelete, "/api/v1/namespaces/default/configmaps/a", 200},
		{ann, http.MethodGet, "/api/v1/namespaces/kube-system/secrets", 403},
		{ann, http.MethodGet, "/version", 200},
		{issuer.Token(t, map[string]any{"email": "bob@example.org", "hd": "example.org"}), http.MethodGet, "/api", 401},
		{"", http.MethodGet, "/livez", 200},
		{"", http.MethodGet, "/version", 401},
		{"", http.MethodGet, "/api", 401},
	} {
		if code, body := bearing(t, second, r.token, r.method, r.path); code != r.want {
			t.Errorf("request %d for %s: %d %s, want %d", i, r.path, code, body, r.want)
		}
	}
	for want, audiences := range map[string][]string{"ann@example.com": nil, "": {"vault"}} {
		r := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: ann, Audiences: audiences}}
		err := admin.Create(t.Context(), authenticationv1.SchemeGroupVersion.WithResource("tokenreviews"), r)
		if err != nil || r.Status.User.Username != want {
			t.Errorf("review for %v: %+v, %v", audiences, r.Status, err)
		}
	}
}

func TestRevokedTokenAdmitsNobody(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	admin := api(t, c)
	token, err := pki.ParseToken(readToken(t, c, "agent-token"))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := join.Join(t.Context(), admin.Servers(), join.Applicant{Token: token, Name: "a", Address: c.Bind.String()}); err != nil {
		t.Fatal(err)
	}
	if _, err := credentials.RevokeToken(t.Context(), admin, token.ID); err != nil {
		t.Fatal(err)
	}
	if _, _, err := join.Join(t.Context(), admin.Servers(), join.Applicant{Token: token, Name: "b", Address: c.Bind.String()}); err == nil || !strings.Contains(err.Error(), "not valid") {
		t.Errorf("joining with a revoked token: %v", err)
	}
	// The server may already have put a new token into its file agent-token.
	left, err := credentials.ListTokens(t.Context(), admin)
	hasServerToken := false
	for _, other := range left {
		hasServerToken = hasServerToken || other.Role == pki.RoleServer
		if other.ID == token.ID {
			t.Errorf("the revoked token is still listed: %v", left)
		}
	}
	if err != nil || !hasServerToken {
		t.Errorf("left are %v, %v", left, err)
	}
}

func joinAgent(t *testing.T, c server.Config, name string) (pki.Identity, error) {
	token, err := pki.ParseToken(readToken(t, c, "agent-token"))
	if err != nil {
		t.Fatal(err)
	}
	id, _, err := join.Join(t.Context(), api(t, c).Servers(), join.Applicant{Token: token, Name: name, Address: c.Bind.String()})
	return id, err
}

func TestRevokedNodeStaysOut(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := config(t, "s1")
	run(t, c)
	admin := api(t, c)
	file := filepath.Join(t.TempDir(), "backup")
	id, err := joinAgent(t, c, "stolen")
	must(err)
	tls, err := id.ClientTLS()
	must(err)
	node, err := client.New(admin.Servers(), tls, "test")
	must(err)
	defer node.Close()
	csr, _, err := pki.NewRequest()
	must(err)
	renew := client.Request{Method: http.MethodPost, Path: join.PathRenew, Body: csr}
	must(node.Do(t.Context(), renew, nil))
	_, err = backup.NewClient(admin).Save(t.Context(), file, false, false)
	must(err)
	watching, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	watch, err := node.Stream(watching, client.Request{Method: http.MethodGet, Path: "/api/v1/services", Query: "watch=1"})
	must(err)
	defer watch.Close()

	for _, user := range []string{"system:node:stolen", "system:node:stolen", usernames.AdminUser} {
		must(credentials.RevokeCertificates(t.Context(), admin, user))
	}
	_, _ = io.Copy(io.Discard, watch)
	if watching.Err() != nil {
		t.Error("the watch goes on")
	}
	_, err = backup.NewClient(admin).Restore(t.Context(), file, encryption.Ring{})
	must(err)
	for _, r := range []client.Request{renew, {Method: http.MethodGet, Path: "/api/v1/services"}} {
		eventually(t, func() bool { // the server may close the connection before it answers
			err := node.Do(t.Context(), r, nil)
			if err == nil {
				t.Fatalf("%s is allowed", r.Path)
			}
			return apierrors.IsUnauthorized(err)
		})
	}
	if _, err := joinAgent(t, c, "stolen"); !strings.Contains(fmt.Sprint(err), "revoked") {
		t.Errorf("joining under the name: %v", err)
	}
	key := auth.RevocationKey("system:node:stolen")
	must(admin.Delete(t.Context(), corev1.SchemeGroupVersion.WithResource(key.Resource), key.Namespace, key.Name, metav1.DeleteOptions{}))
	eventually(t, func() bool { return node.Do(t.Context(), renew, nil) == nil })
}

func TestAgentGetsNoNameOfTheAPI(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	c.TLSSANs = []string{"api.test"}
	run(t, c)
	for name, want := range map[string]bool{"api.test": false, "worker.test": true} {
		id, err := joinAgent(t, c, name)
		if err != nil {
			t.Fatal(err)
		}
		if cert, err := pki.ParseCertificate(id.CertPEM); err != nil || (cert.VerifyHostname(name) == nil) != want {
			t.Errorf("the certificate is valid for %s: %t, %v", name, !want, err)
		}
	}
}
