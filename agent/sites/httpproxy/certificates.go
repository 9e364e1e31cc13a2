package httpproxy

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

// fallbackName is what a browser shows as the subject and issuer of the self-signed certificate.
const fallbackName = "Holt has no certificate for this host yet"

type certificates struct {
	byKey registry[string, *tls.Certificate]
	pools weakCache[string, x509.CertPool] // by their PEM

	once        sync.Once
	fallback    *tls.Certificate
	fallbackErr error
}

// choose returns the first certificate that fits the client, or else the first that exists, or else the fallback.
func (c *certificates) choose(hello *tls.ClientHelloInfo, l *listener, name string) (*tls.Certificate, error) {
	var fitting, first *tls.Certificate
	try := func(keys []string) bool {
		for i := 0; i < len(keys) && fitting == nil; i++ {
			cert := c.byKey.get(keys[i])
			first = cmp.Or(first, cert)
			if cert != nil && hello.SupportsCertificate(cert) == nil {
				fitting = cert
			}
		}
		return fitting != nil
	}
	l.findHost(name, false, func(h *host) bool { return try(h.spec.Certificates) })
	l.findHost(name, true, func(h *host) bool {
		for i := 0; i < len(h.spec.SpareCertificates) && fitting == nil && name != ""; i++ {
			if cert := c.byKey.get(h.spec.SpareCertificates[i]); cert != nil && hello.SupportsCertificate(cert) == nil {
				fitting = cert
			}
		}
		return fitting != nil
	})
	try(l.certificates)
	if fitting != nil || first != nil {
		return cmp.Or(fitting, first), nil
	}
	// The fallback is generated only once. If that fails, every handshake that needs it gets the same error.
	c.once.Do(func() { c.fallback, c.fallbackErr = selfSigned() })
	return c.fallback, c.fallbackErr
}

// certifies reports whether one of the certificates is valid for the name.
func (c *certificates) certifies(keys []string, name string) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		cert := c.byKey.get(key)
		return cert != nil && cert.Leaf != nil && cert.Leaf.VerifyHostname(name) == nil
	})
}

// selfSigned creates the fallback certificate.
func selfSigned() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: fallbackName}, DNSNames: []string{"no-certificate.holt.invalid"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(2, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// pool parses a list of CAs once, however many rules and listeners have it.
func (c *certificates) pool(pem string) *x509.CertPool {
	return c.pools.get(pem, func() *x509.CertPool {
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(routing.TrimBOM([]byte(pem)))
		return pool
	})
}

// signInTurn limits the handshakes with an unusually large key to one CPU per namespace.
func signInTurn(cert *tls.Certificate, s *share) {
	if key, ok := cert.PrivateKey.(*rsa.PrivateKey); ok && key.N.BitLen() > routing.UsualRSABits {
		cert.PrivateKey = slowSigner{key, s}
	}
}

type slowSigner struct {
	crypto.Signer
	share *share
}

func (s slowSigner) Sign(random io.Reader, digest []byte, opts crypto.SignerOpts) (signature []byte, err error) {
	waitErr := s.share.signing.run(context.Background(), func() { signature, err = s.Signer.Sign(random, digest, opts) })
	if waitErr != nil {
		return nil, waitErr
	}
	return signature, err
}

// backendTLS returns a client's configuration, and an ID that differs whenever the specs differ.
func backendTLS(spec *routing.BackendTLS, certs *certificates) (*tls.Config, string) {
	config := &tls.Config{ServerName: spec.ServerName, InsecureSkipVerify: spec.SkipVerify}
	if spec.SkipVerify {
		config.CipherSuites = unverifiedBackendSuites()
	}
	if spec.CAs != "" {
		config.RootCAs = certs.pool(spec.CAs)
	}
	if spec.ClientCertificate != "" {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if cert := certs.byKey.get(spec.ClientCertificate); cert != nil {
				return cert, nil
			}
			return nil, fmt.Errorf("the client certificate %s is missing; create its Secret", spec.ClientCertificate)
		}
	}
	if !spec.SkipVerify && len(spec.DNSNames)+len(spec.URIs) > 0 {
		config.InsecureSkipVerify = true // crypto/tls can verify only ServerName
		config.VerifyConnection = func(s tls.ConnectionState) error { return verifyNames(s.PeerCertificates, config.RootCAs, spec) }
	}
	rest := *spec
	rest.CAs = "" // identified by the pool's address, which stays unique while a connection that it verified is alive
	id := sha256.Sum256(fmt.Appendf(nil, "%#v %p", rest, config.RootCAs))
	return config, string(id[:])
}

func verifyNames(chain []*x509.Certificate, roots *x509.CertPool, spec *routing.BackendTLS) error {
	leaf := chain[0]
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
		return err
	}
	if slices.ContainsFunc(spec.DNSNames, func(name string) bool { return leaf.VerifyHostname(name) == nil }) ||
		slices.ContainsFunc(leaf.URIs, func(u *url.URL) bool { return slices.Contains(spec.URIs, u.String()) }) {
		return nil
	}
	return errors.New("none of the subject alternative names in the backend's certificate matches the BackendTLSPolicy")
}
