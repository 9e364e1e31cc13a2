package membership_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
)

func (w *world) clientOf(t *testing.T, id pki.Identity) *client.Client {
	t.Helper()
	tls, err := id.PeerTLS()
	testkit.Must(t, err)
	c, err := client.New([]string{w.server.URL}, tls, "test")
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

func (w *world) renew(t *testing.T, id pki.Identity, csr []byte, query string) (got join.Renewal, err error) {
	t.Helper()
	err = w.clientOf(t, id).Do(t.Context(), client.Request{Method: http.MethodPost, Path: join.PathRenew, Query: query, Body: csr}, &got)
	return got, err
}

func TestRenewAdmin(t *testing.T) {
	w := newWorld(t)
	csr, _, err := pki.NewRequest()
	testkit.Must(t, err)
	for group, allowed := range map[string]bool{auth.AdminGroup: true, auth.NodesGroup: false, "developers": false} {
		id := w.issue(t, pki.Subject{User: "ann", Groups: []string{group}}, time.Now())
		id.CertPEM, err = join.RenewAdmin(t.Context(), w.clientOf(t, id), csr)
		if (err == nil) != allowed {
			t.Fatalf("%s: %v", group, err)
		}
		if want := "CN=ann,O=" + group; allowed && parse(t, id).Subject.String() != want {
			t.Errorf("got %s, want %s", parse(t, id).Subject, want)
		}
	}
}

func TestRenewForAnotherAddress(t *testing.T) {
	w := newWorld(t)
	w.handler.TLSSANs = []string{"192.0.2.101"}
	agent, _, err := w.join(w.agent, "n1", "192.0.2.9")
	if err != nil {
		t.Fatal(err)
	}
	for name, address := range map[string]string{"n1": "192.0.2.9", "live": "192.0.2.10", "down": "192.0.2.11"} {
		w.put(t, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: address}}}})
	}
	csr, _, err := pki.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	refused := func(alive, address, want string) {
		t.Helper()
		w.mu.Lock()
		w.alive = map[string]bool{"agent/" + alive: true}
		w.mu.Unlock()
		if _, err := w.renew(t, agent, csr, "address="+address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s while %s lives: %v, want %q", address, alive, err, want)
		}
	}
	refused("n1", "192.0.2.20", "is still running at another address")
	for address, want := range map[string]string{
		"192.0.2.1": "a server's address", "192.0.2.100": "virtual IP", "192.0.2.101": "--tls-san", "203.0.113.9": "floating IP",
		"192.0.2.10": "the live node live", "192.0.2.11": "the node down, but the request came from 127.0.0.1",
		"10.43.0.1": "not an address", "10.42.0.7": "not an address", "127.0.0.1": "not an address", "kubernetes": "not an address",
		"": "not an address", "2001:db8::1": "over IPv4",
	} {
		refused("live", address, want)
	}
	got, err := w.renew(t, agent, csr, "address=192.0.2.20")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := pki.ParseCertificate(got.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(cert.Subject, cert.DNSNames, cert.IPAddresses); got != fmt.Sprint(parse(t, agent).Subject)+" [n1] [192.0.2.20]" {
		t.Errorf("the certificate is for %s", got)
	}
}

func TestRenew(t *testing.T) {
	w := newWorld(t)
	agent, _, err := w.join(w.agent, "n1", "192.0.2.9")
	if err != nil {
		t.Fatal(err)
	}
	csr, _, err := pki.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	renew := func(id pki.Identity, body []byte) (join.Renewal, error) { return w.renew(t, id, body, "") }
	got, err := renew(agent, csr)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := pki.ParseCertificate(got.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	if cert.Subject.CommonName != "system:node:n1" || cert.VerifyHostname("192.0.2.9") != nil || cert.VerifyHostname("kubernetes") == nil {
		t.Errorf("renewed for %v at %v, %v", cert.Subject, cert.DNSNames, cert.IPAddresses)
	}
	if _, err := renew(agent, []byte("no request")); err == nil {
		t.Error("something was signed for no request")
	}
	for name, subject := range map[string]pki.Subject{
		"a user":                      {User: "ann"},
		"a node by a signing request": {User: "system:node:n1", Groups: []string{"system:nodes"}},
	} {
		if _, err := renew(w.issue(t, subject, time.Now()), csr); err == nil {
			t.Errorf("the certificate of %s was renewed", name)
		}
	}
}
