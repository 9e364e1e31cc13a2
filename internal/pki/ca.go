package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"
)

// The lifetimes of certificates. Each is backdated by clockSkew, in case another machine's clock is behind.
const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	leafLifetime      = 365 * 24 * time.Hour
	clockSkew         = time.Hour
)

// ServersGroup is the group in the certificates of servers. A member of this group can act for the whole cluster.
const ServersGroup = "system:holt:servers"

// Authority signs certificates.
type Authority struct {
	// CertPEM is the CA certificate, which all nodes trust. KeyPEM is its private key.
	CertPEM, KeyPEM []byte

	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority creates the authority of a new cluster.
func NewAuthority(now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: "holt-" + serial.Text(16)[:12]},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(authorityLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	return LoadAuthority(encodeCert(der), keyPEM)
}

// LoadAuthority parses a CA's certificate and key, and checks that they belong together.
func LoadAuthority(certPEM, keyPEM []byte) (*Authority, error) {
	cert, err := ParseCertificate(certPEM)
	if err != nil {
		return nil, fmt.Errorf("certificate authority: %w", err)
	}
	if !cert.IsCA {
		return nil, errors.New("certificate authority: the certificate is not a CA certificate")
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("certificate authority: %w", err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, errors.New("certificate authority: the key does not belong to the certificate")
	}
	return &Authority{CertPEM: certPEM, KeyPEM: keyPEM, cert: cert, key: key}, nil
}

// Subject is who a certificate is for.
type Subject struct {
	// User and Groups are the identity in Kubernetes' form.
	User   string
	Groups []string
	// DNS and IPs are the names under which the holder serves. Without any, the certificate is only valid for a client.
	DNS []string
	IPs []net.IP
}

// Pair is a certificate with its key, PEM-encoded.
type Pair struct{ CertPEM, KeyPEM []byte }

// Issue generates a key and signs a certificate for it.
func (a *Authority) Issue(s Subject, now time.Time) (Pair, error) {
	csr, keyPEM, err := NewRequest()
	if err != nil {
		return Pair{}, err
	}
	certPEM, err := a.Sign(csr, s, now)
	return Pair{certPEM, keyPEM}, err
}

// NewRequest generates a key and a signing request for it. The request carries no names: the signer decides on them.
func NewRequest() (csrPEM, keyPEM []byte, err error) { return NewNamedRequest(pkix.Name{}) }

// NewNamedRequest is NewRequest for a signer that takes the subject from the request.
func NewNamedRequest(subject pkix.Name) (csrPEM, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: subject}, key)
	if err != nil {
		return nil, nil, err
	}
	keyPEM, err = encodeKey(key)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), keyPEM, nil
}

// Sign signs the request's public key for the subject. Names in the request are ignored.
func (a *Authority) Sign(csrPEM []byte, s Subject, now time.Time) ([]byte, error) {
	public, err := requestedKey(csrPEM)
	if err != nil {
		return nil, fmt.Errorf("signing request: %w", err)
	}
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	usage := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if len(s.DNS)+len(s.IPs) > 0 {
		usage = append(usage, x509.ExtKeyUsageServerAuth)
	}
	template := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: s.User, Organization: s.Groups},
		NotBefore:    now.Add(-clockSkew),
		NotAfter:     earlier(now.Add(leafLifetime), a.cert.NotAfter),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  usage,
		DNSNames:     s.DNS,
		IPAddresses:  s.IPs,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, public, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return encodeCert(der), nil
}

// Renew signs a new certificate for the request's public key. It has the same subject and names as old, and a full lifetime.
func (a *Authority) Renew(old *x509.Certificate, csrPEM []byte, now time.Time) ([]byte, error) {
	subject := Subject{User: old.Subject.CommonName, Groups: old.Subject.Organization, DNS: old.DNSNames, IPs: old.IPAddresses}
	return a.Sign(csrPEM, subject, now)
}

// SignTemplate signs the template for a public key of any kind. The caller controls every field, except that the certificate
// never expires later than the CA.
func (a *Authority) SignTemplate(template *x509.Certificate, public any) ([]byte, error) {
	limited := *template
	limited.NotAfter = earlier(template.NotAfter, a.cert.NotAfter)
	der, err := x509.CreateCertificate(rand.Reader, &limited, a.cert, public, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return encodeCert(der), nil
}

// requestedKey returns the public key of a signing request, after checking that the sender holds the private key.
func requestedKey(csrPEM []byte) (*ecdsa.PublicKey, error) {
	block, _ := pem.Decode(csrPEM)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errors.New("not PEM")
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, err
	}
	public, ok := csr.PublicKey.(*ecdsa.PublicKey)
	if !ok || public.Curve != elliptic.P256() {
		return nil, errors.New("the key must be ECDSA P-256")
	}
	return public, nil
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// Fingerprint returns the SHA-256 of a PEM certificate's DER form, in hexadecimal. A join token pins this value.
func Fingerprint(certPEM []byte) (string, error) {
	cert, err := ParseCertificate(certPEM)
	if err != nil {
		return "", err
	}
	return fingerprint(cert), nil
}

// ParseCertificate parses exactly one PEM certificate. It rejects any text around it, because a second certificate could
// hide there, and a certificate pool would trust that one too.
func ParseCertificate(certPEM []byte) (*x509.Certificate, error) {
	const begin = "-----BEGIN CERTIFICATE-----"
	block, rest := pem.Decode(certPEM)
	if block == nil || !bytes.HasPrefix(bytes.TrimSpace(certPEM), []byte(begin)) || block.Type != "CERTIFICATE" {
		return nil, errors.New("not a PEM certificate")
	}
	if len(bytes.TrimSpace(rest)) > 0 {
		return nil, errors.New("there is more than one certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}

func parseKey(keyPEM []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return nil, errors.New("not a PEM key")
	}
	return x509.ParseECPrivateKey(block.Bytes)
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), nil
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func newSerial() (*big.Int, error) {
	return rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
}
