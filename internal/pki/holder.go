package pki

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// A certificate is renewed after about two thirds of its life. That leaves months for a cluster that is switched off, or for
// an operator to notice a fault. Nodes that joined together do not renew together.
const (
	renewalPart   = 2.0 / 3
	renewalSpread = 1.0 / 10
	renewalTick   = time.Hour
	renewalRetry  = 10 * time.Minute
)

// Holder is the identity of a running node. New connections use the newest certificate, and open connections keep theirs. Any
// goroutine may call its methods, but only one may call Keep.
type Holder struct {
	identity atomic.Pointer[Identity]
	cert     atomic.Pointer[tls.Certificate]
}

// NewHolder makes a holder of id.
func NewHolder(id Identity) (*Holder, error) {
	h := &Holder{}
	return h, h.replace(id)
}

// Identity returns the node's current identity.
func (h *Holder) Identity() Identity { return *h.identity.Load() }

func (h *Holder) replace(id Identity) error {
	cert, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	if err != nil {
		return err
	}
	h.cert.Store(&cert)
	h.identity.Store(&id)
	return nil
}

// ServerTLS, ClientTLS and PeerTLS are like the methods of Identity, but always use the newest certificate.
func (h *Holder) ServerTLS() (*tls.Config, error) { return h.current(Identity.ServerTLS) }

// ClientTLS dials servers only.
func (h *Holder) ClientTLS() (*tls.Config, error) { return h.current(Identity.ClientTLS) }

// PeerTLS dials any node of the cluster.
func (h *Holder) PeerTLS() (*tls.Config, error) { return h.current(Identity.PeerTLS) }

func (h *Holder) current(of func(Identity) (*tls.Config, error)) (*tls.Config, error) {
	c, err := of(h.Identity())
	if err != nil {
		return nil, err
	}
	c.Certificates = nil
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return h.cert.Load(), nil }
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return h.cert.Load(), nil }
	return c, nil
}

// Keep renews the certificate whenever it is due, until ctx ends. sign returns a certificate for a signing request, and save
// stores the new identity before it is used. A failed renewal is tried again every ten minutes.
func (h *Holder) Keep(ctx context.Context, sign func(ctx context.Context, csrPEM []byte) ([]byte, error), save func(Identity) error, log *slog.Logger) {
	for due := h.due(); ; {
		wait := renewalTick
		if !time.Now().Before(due) {
			if err := h.Renew(ctx, sign, save); err != nil {
				log.Warn("the certificate could not be renewed; it is tried again", "ends", h.ends(), "error", err)
				wait = renewalRetry
			} else {
				due = h.due()
				log.Info("the certificate was renewed", "ends", h.ends())
			}
		}
		if !sleep.For(ctx, wait) {
			return
		}
	}
}

func (h *Holder) ends() time.Time { return h.cert.Load().Leaf.NotAfter }

// due is when the certificate is to be renewed.
func (h *Holder) due() time.Time {
	cert := h.cert.Load().Leaf
	life := cert.NotAfter.Sub(cert.NotBefore)
	return cert.NotBefore.Add(time.Duration((renewalPart - renewalSpread*rand.Float64()) * float64(life)))
}

// Renew replaces the certificate now. It must not be called while Keep runs.
func (h *Holder) Renew(ctx context.Context, sign func(context.Context, []byte) ([]byte, error), save func(Identity) error) error {
	csr, key, err := NewRequest()
	if err != nil {
		return err
	}
	cert, err := sign(ctx, csr)
	if err != nil {
		return err
	}
	id := Identity{Pair: Pair{CertPEM: cert, KeyPEM: key}, AuthorityPEM: h.Identity().AuthorityPEM}
	if _, err := id.config(); err != nil {
		return fmt.Errorf("what was signed is no certificate for the request: %w", err)
	}
	if err := save(id); err != nil {
		return err
	}
	return h.replace(id)
}
