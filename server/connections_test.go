package server_test

import (
	"crypto/tls"
	"io"
	"testing"
	"time"

	"golang.org/x/net/http2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
)

// http2ServerOf returns which HTTP/2 server a new connection gets, or the error. Only net/http announces a frame size.
func http2ServerOf(address string, config *tls.Config) string {
	config.NextProtos = []string{"h2"}
	conn, err := tls.Dial("tcp", address, config)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	// If one of these fails, the read fails too.
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, _ = io.WriteString(conn, http2.ClientPreface)
	frame, err := http2.NewFramer(nil, conn).ReadFrame()
	if err != nil {
		return err.Error()
	}
	if _, announced := frame.(*http2.SettingsFrame).Value(http2.SettingMaxFrameSize); announced {
		return "net/http"
	}
	return "httpserver"
}

func TestOnlyAcceptedCertificatesReachHoltsOwnHTTP2(t *testing.T) {
	t.Parallel()
	c := config(t, "s1")
	run(t, c)
	ca := authorityOf(t, c)
	clientOf := func(user string) *tls.Config {
		pair, err := ca.Issue(pki.Subject{User: user}, time.Now())
		testkit.Must(t, err)
		config, err := pki.Identity{Pair: pair, AuthorityPEM: ca.CertPEM}.ClientTLS()
		testkit.Must(t, err)
		return config
	}
	alice := clientOf("alice")
	if got := http2ServerOf(hostPort(c), alice); got != "httpserver" {
		t.Errorf("with a certificate: got %s", got)
	}
	anonymous := clientOf("bob")
	anonymous.Certificates = nil
	if got := http2ServerOf(hostPort(c), anonymous); got != "net/http" {
		t.Errorf("without a certificate: got %s", got)
	}

	key := auth.RevocationKey("alice")
	revocation := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}}
	testkit.Must(t, api(t, c).Create(t.Context(), secrets, revocation))
	// The server may close a connection with a revoked certificate before it has sent its settings.
	eventually(t, func() bool { return http2ServerOf(hostPort(c), alice) == "net/http" })
}
