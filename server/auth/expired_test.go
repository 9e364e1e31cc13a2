package auth_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
)

func TestAnOpenConnectionDoesNotOutlastItsCertificate(t *testing.T) {
	for group, rejected := range map[string]bool{
		"developers": true, auth.NodesGroup: true, auth.AdminGroup: true, auth.ServersGroup: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			cert := &x509.Certificate{
				Subject:  pkix.Name{CommonName: "someone", Organization: []string{group}},
				NotAfter: time.Now().Add(time.Hour),
			}
			r := &http.Request{TLS: &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{cert}}}}
			_, err := auth.Requests{}.Authenticate(r)
			testkit.Must(t, err)

			<-time.After(time.Hour + time.Second)
			_, err = auth.Requests{}.Authenticate(r)
			if apierrors.IsUnauthorized(err) != rejected {
				t.Errorf("%s: a request after the expiry returned %v", group, err)
			}
		})
	}
}
