package pki_test

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

const day = 24 * time.Hour

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// TestHolderRenews lets more than a year pass, at first with an authority that does not answer.
func TestHolderRenews(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		ca := authority(t)
		h, err := pki.NewHolder(issue(t, ca, pki.Subject{User: "system:node:n1", Groups: []string{"system:nodes"}, DNS: []string{"n1"}}))
		if err != nil {
			t.Fatal(err)
		}
		server := h.ServerTLS()
		first := shown(t, server)
		var answers atomic.Bool
		var saved atomic.Pointer[pki.Identity]
		sign := func(_ context.Context, csr []byte) ([]byte, error) {
			if !answers.Load() {
				return nil, errors.New("nobody answers")
			}
			return ca.Renew(parse(t, h.Identity().CertPEM), csr, time.Now())
		}
		ctx, cancel := context.WithCancel(t.Context())
		var keeping sync.WaitGroup
		keeping.Go(func() {
			h.Keep(ctx, sign, func(id pki.Identity) error {
				saved.Store(&id)
				return nil
			}, slog.New(slog.DiscardHandler))
		})
		pass(245 * day)
		if got := shown(t, server); got != first {
			t.Error("the certificate has changed, though nobody signed one")
		}
		if h.RenewalFailures() == 0 {
			t.Error("no failed renewal is counted")
		}
		answers.Store(true)
		pass(time.Hour)
		second := shown(t, server)
		if second == first {
			t.Fatal("the certificate was not renewed")
		}
		if string(saved.Load().CertPEM) != second {
			t.Error("what is shown was not saved")
		}
		pass(250 * day)
		cert := parse(t, []byte(shown(t, server)))
		if time.Until(cert.NotAfter) < 100*day || cert.Subject.CommonName != "system:node:n1" || cert.VerifyHostname("n1") != nil {
			t.Errorf("after 495 days: a certificate of %v for %v until %v", cert.Subject, cert.DNSNames, cert.NotAfter)
		}
		cancel()
		keeping.Wait()
	})
}

// shown is the certificate that a server with the configuration shows.
func shown(t *testing.T, c *tls.Config) string {
	t.Helper()
	c, err := c.GetConfigForClient(nil)
	testkit.Must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificates[0].Certificate[0]}))
}
