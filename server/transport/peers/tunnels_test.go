package peers

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAnOutsideNodeIsVerifiedByItsName(t *testing.T) {
	newAuthority := func() *pki.Authority {
		authority, err := pki.NewAuthority(time.Now())
		testkit.Must(t, err)
		return authority
	}
	own := newAuthority()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(own.CertPEM)
	verify := onlyNode(&tls.Config{RootCAs: roots}, "home1").VerifyConnection
	address := []net.IP{net.IPv4(192, 168, 1, 10)}
	for name, c := range map[string]struct {
		authority *pki.Authority
		subject   pki.Subject
		accepted  bool
	}{
		"the node":               {own, pki.Subject{User: "system:node:home1", IPs: address}, true},
		"another at its address": {own, pki.Subject{User: "system:node:home2", IPs: address}, false},
		"one of another cluster": {newAuthority(), pki.Subject{User: "system:node:home1", IPs: address}, false},
		"a client with its name": {own, pki.Subject{User: "system:node:home1"}, false},
	} {
		pair, err := c.authority.Issue(c.subject, time.Now())
		testkit.Must(t, err)
		cert, err := pki.ParseCertificate(pair.CertPEM)
		testkit.Must(t, err)
		if err := verify(tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}); (err == nil) != c.accepted {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
