package server_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/server"
)

var accounts = corev1.SchemeGroupVersion.WithResource("serviceaccounts")

// tokenFor asks one server for a token of the account default/robot.
func tokenFor(t *testing.T, cl *client.Client) string {
	t.Helper()
	var req authenticationv1.TokenRequest
	err := cl.Do(t.Context(), client.Request{Method: http.MethodPost,
		Path: "/api/v1/namespaces/default/serviceaccounts/robot/token", Body: &authenticationv1.TokenRequest{}}, &req)
	if err != nil {
		t.Fatal(err)
	}
	return req.Status.Token
}

// bearing makes a request with a token and no certificate, and returns the code and the body of the answer.
func bearing(t *testing.T, c server.Config, token, method, path string) (int, []byte) {
	t.Helper()
	var cluster corev1.Secret
	if err := api(t, c).Get(t.Context(), secrets, "kube-system", "holt-cluster", &cluster); err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cluster.Data["ca.crt"])
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	r, err := http.NewRequestWithContext(t.Context(), method, fmt.Sprintf("https://%s:%d%s", c.Bind, c.Port, path), nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	res, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, body
}

func TestTokensAreGoodOnAllServers(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	run(t, first)
	second := config(t, "s2")
	second.Token = readToken(t, first, "server-token")
	second.Join = []string{fmt.Sprintf("https://%s:%d", first.Bind, first.Port)}
	run(t, second)
	robot := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}
	if err := api(t, first).Create(t.Context(), accounts, robot); err != nil {
		t.Fatal(err)
	}
	for _, at := range []server.Config{first, second} {
		token := tokenFor(t, api(t, at))
		for _, c := range []server.Config{first, second} {
			if code, body := bearing(t, c, token, http.MethodGet, "/api"); code != http.StatusOK {
				t.Errorf("made at %s, shown at %s: %d %s", at.Name, c.Name, code, body)
			}
			code, body := bearing(t, c, token, http.MethodGet, "/api/v1/namespaces/kube-system/secrets/holt-service-account-keys")
			var s metav1.Status
			if err := json.Unmarshal(body, &s); err != nil || code != http.StatusForbidden || s.Reason != metav1.StatusReasonForbidden {
				t.Errorf("the keys: %d %s", code, body)
			}
		}
	}
	token := tokenFor(t, api(t, first))
	for name, bad := range map[string]string{"a text": "abc", "forged": token[:len(token)-6] + "AAAAAA"} {
		code, body := bearing(t, second, bad, http.MethodGet, "/api")
		var s metav1.Status
		if err := json.Unmarshal(body, &s); err != nil || code != http.StatusUnauthorized || s.Reason != metav1.StatusReasonUnauthorized {
			t.Errorf("%s: %d %s", name, code, body)
		}
	}
	if err := api(t, first).Delete(t.Context(), accounts, "default", "robot", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if code, body := bearing(t, first, token, http.MethodGet, "/api"); code != http.StatusUnauthorized {
		t.Errorf("of an account that is gone: %d %s", code, body)
	}
}

// The keys survive a restart: pods do not notice one.
func TestTokensAreGoodAfterARestart(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	stop := run(t, c)
	robot := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "robot"}}
	if err := api(t, c).Create(t.Context(), accounts, robot); err != nil {
		t.Fatal(err)
	}
	token := tokenFor(t, api(t, c))
	stop()
	run(t, c)
	if code, body := bearing(t, c, token, http.MethodGet, "/api"); code != http.StatusOK {
		t.Errorf("%d %s", code, body)
	}
}
