package pki

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// A certificate is renewed after about two thirds of its life. That leaves months for a cluster that is switched off, or for
// an operator to notice a fault. Nodes that joined together do not renew together.
const (
	renewalFraction = 2.0 / 3
	renewalSpread   = 1.0 / 10
	// renewalCheckInterval is short, because setting the clock can make a certificate invalid at any moment.
	renewalCheckInterval = time.Minute
	renewalRetryDelay    = 10 * time.Minute
	// urgentRetryDelay applies while the certificate is not valid, because the node is locked out until it is renewed.
	urgentRetryDelay = 10 * time.Second
)

// Signer returns a certificate for a signing request.
type Signer = func(ctx context.Context, csrPEM []byte) ([]byte, error)

// Holder is the identity of a running node. New connections use the newest certificate and CAs. Any goroutine may call its
// methods.
type Holder struct {
	changing sync.Mutex // held from reading the identity until it is replaced
	current  atomic.Pointer[held]
	clients  clients
	failures atomic.Uint64
}

// held is an identity with its TLS configurations.
type held struct {
	Identity
	leaf                 *x509.Certificate
	server, client, peer *tls.Config
}

// NewHolder returns a Holder that starts with id. It fails if id cannot be used for TLS.
func NewHolder(id Identity) (*Holder, error) {
	h := &Holder{clients: clients{conns: map[net.Conn]*x509.Certificate{}}}
	return h, h.replace(id, func(Identity) error { return nil })
}

// Identity returns the node's current identity.
func (h *Holder) Identity() Identity { return h.current.Load().Identity }

// Certificate returns the node's current certificate.
func (h *Holder) Certificate() *x509.Certificate { return h.current.Load().leaf }

// replace validates id, saves it, and only then starts using it.
func (h *Holder) replace(id Identity, save func(Identity) error) error {
	peer, err := id.PeerTLS()
	if err != nil {
		return fmt.Errorf("the certificate cannot be used: %w", err)
	}
	next := &held{Identity: id, leaf: peer.Certificates[0].Leaf, peer: peer}
	next.server, _ = id.ServerTLS() // both fail only if PeerTLS fails
	next.client, _ = id.ClientTLS()
	// By default, a client withholds a certificate whose CA the server does not list. A node that has missed a rotation would
	// then be anonymous, and would not learn that its CA is the problem.
	next.client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &peer.Certificates[0], nil
	}
	if err := save(id); err != nil {
		return err
	}
	h.current.Store(next)
	return nil
}

// ClientTLS dials servers only. It returns the same pointer until the identity changes, so call it for each connection.
func (h *Holder) ClientTLS() *tls.Config { return h.current.Load().client }

// PeerTLS is like ClientTLS, but dials any node of the cluster.
func (h *Holder) PeerTLS() *tls.Config { return h.current.Load().peer }

// ServerTLS accepts connections with the current identity, and offers the protocols by ALPN.
func (h *Holder) ServerTLS(protocols ...string) *tls.Config {
	forClient := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		began := h.current.Load()
		c := began.server.Clone()
		c.NextProtos = protocols
		c.VerifyConnection = func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return nil
			}
			h.clients.add(hello.Conn, s.PeerCertificates[0])
			if now := h.current.Load(); now != began && !now.Trust().Trusts(s.PeerCertificates[0]) {
				return errors.New("the cluster stopped trusting the client's CA during the handshake")
			}
			return nil
		}
		return c, nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: protocols, GetConfigForClient: forClient}
}

// Disconnect closes the connections that ServerTLS accepted with a certificate for which rejected returns true. That also
// stops their watches and streams.
func (h *Holder) Disconnect(rejected func(*x509.Certificate) bool) { h.clients.disconnect(rejected) }

// Follow switches to the trusted CAs in t, and renews the certificate if the signing CA has changed. It then closes the
// accepted connections whose CA is not trusted any more. If the renewal or save fails, nothing changes. If the new
// certificate is not from the current CA, Follow uses it anyway, and returns an error so that the caller tries again.
func (h *Holder) Follow(ctx context.Context, t Trust, sign Signer, save func(Identity) error) (err error) {
	h.changing.Lock()
	defer h.changing.Unlock()
	switch id := h.Identity(); {
	case !t.IsCurrent(h.Certificate()):
		err = h.renew(ctx, t, sign, save)
	case t.Equal(id.Trust()):
		return nil
	default:
		err = h.replace(NewIdentity(id.Pair, t), save)
	}
	if err != nil {
		return err
	}
	// A CA that cannot be parsed is left out, so its connections are closed too.
	trusted := t.trusted()
	h.Disconnect(func(cert *x509.Certificate) bool { return !signedBy(trusted, cert) })
	if !t.IsCurrent(h.Certificate()) {
		return errors.New("the new certificate was not signed by the current CA: the server that signed it has not caught up yet")
	}
	return nil
}

// Keep renews the certificate whenever it is due, until ctx ends. A certificate that is not valid yet is due too. save stores
// the new identity before it is used. A failed renewal is retried.
func (h *Holder) Keep(ctx context.Context, sign Signer, save func(Identity) error, log *slog.Logger) {
	renewAt := h.renewalTime()
	isDue := func() bool { return !h.Valid() || !time.Now().Before(renewAt) }
	for wait := time.Duration(0); sleep.For(ctx, wait); {
		wait = renewalCheckInterval
		if !isDue() {
			continue
		}
		if err := h.Renew(ctx, sign, save); err != nil {
			log.Warn("cannot renew the certificate; will retry", "expires", h.expiry(), "error", err)
			h.failures.Add(1)
			wait = renewalRetryDelay
			if !h.Valid() {
				wait = urgentRetryDelay
			}
			continue
		}
		renewAt = h.renewalTime()
		log.Info("the certificate was renewed", "expires", h.expiry())
		if isDue() {
			log.Warn("the new certificate is already due for renewal; check the clocks of this machine and of the servers")
			wait = renewalRetryDelay
		}
	}
}

// Valid reports whether the certificate is valid according to this machine's clock.
func (h *Holder) Valid() bool { return ValidAt(h.Certificate(), time.Now()) }

// RenewalFailures counts the attempts of Keep that have failed.
func (h *Holder) RenewalFailures() uint64 { return h.failures.Load() }

func (h *Holder) expiry() time.Time { return h.Certificate().NotAfter }

// renewalTime picks the time at which to renew the certificate. It is randomized, so each call gives another result.
func (h *Holder) renewalTime() time.Time {
	cert := h.Certificate()
	life := cert.NotAfter.Sub(cert.NotBefore)
	fraction := renewalFraction - renewalSpread*rand.Float64()
	return cert.NotBefore.Add(time.Duration(fraction * float64(life)))
}

// Renew replaces the certificate now, unless the clock is wrong (see Trust.CheckClock).
func (h *Holder) Renew(ctx context.Context, sign Signer, save func(Identity) error) error {
	h.changing.Lock()
	defer h.changing.Unlock()
	return h.renew(ctx, h.Identity().Trust(), sign, save)
}

func (h *Holder) renew(ctx context.Context, t Trust, sign Signer, save func(Identity) error) error {
	if err := t.CheckClock(time.Now()); err != nil {
		return err
	}
	csr, key, err := NewRequest()
	if err != nil {
		return err
	}
	cert, err := sign(ctx, csr)
	if err != nil {
		return err
	}
	return h.replace(NewIdentity(Pair{CertPEM: cert, KeyPEM: key}, t), save)
}
