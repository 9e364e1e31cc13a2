package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
)

// Trust is the public part of a cluster's CAs.
type Trust struct {
	// AuthorityPEM has the trusted CAs: the CA that signs, and during a rotation a second CA.
	AuthorityPEM []byte `json:"authorities"`
	// Lineage has two DER certificates for each rotation, the oldest first: the replaced CA, and its cross certificate for the
	// next CA. With the cross certificates, a client that has only a replaced CA still verifies the cluster's machines.
	Lineage []byte `json:"lineage,omitempty"`
}

// Equal reports whether both have the same certificates in the same order.
func (t Trust) Equal(other Trust) bool {
	return bytes.Equal(t.AuthorityPEM, other.AuthorityPEM) && bytes.Equal(t.Lineage, other.Lineage)
}

// ClusterID is the fingerprint of the cluster's first CA. A rotation does not change it. It is empty without a CA.
func (t Trust) ClusterID() string {
	if all := slices.Concat(t.replaced(), t.trusted()); len(all) > 0 {
		return fingerprint(all[0])
	}
	return ""
}

// Find returns the trusted or replaced CA with this fingerprint in PEM, or nil.
func (t Trust) Find(wanted string) []byte {
	for _, ca := range slices.Concat(t.trusted(), t.replaced()) {
		if fingerprint(ca) == wanted {
			return encodeCert(ca.Raw)
		}
	}
	return nil
}

// Trusts reports whether a trusted CA has signed the certificate. It ignores the certificate's dates.
func (t Trust) Trusts(cert *x509.Certificate) bool { return signedBy(t.trusted(), cert) }

// IsCurrent reports whether the CA that signs now has signed the certificate.
func (t Trust) IsCurrent(cert *x509.Certificate) bool {
	trusted := t.trusted()
	return len(trusted) > 0 && signedBy(trusted[:1], cert)
}

// EverTrusted is like Trusts, but accepts the replaced CAs too.
func (t Trust) EverTrusted(cert *x509.Certificate) bool {
	return t.Trusts(cert) || signedBy(t.replaced(), cert)
}

func signedBy(authorities []*x509.Certificate, cert *x509.Certificate) bool {
	return slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
}

// trusted parses the trusted CAs. Like a certificate pool, it skips blocks that are not certificates.
func (t Trust) trusted() (all []*x509.Certificate) {
	for block, rest := pem.Decode(t.AuthorityPEM); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	return all
}

func (t Trust) replaced() (all []*x509.Certificate) {
	lineage, _ := x509.ParseCertificates(t.Lineage) // Identity.config reports the error
	for pair := range slices.Chunk(lineage, 2) {
		all = append(all, pair[0])
	}
	return all
}

// maxChain bounds the cross certificates in a handshake. A client must restart within that many rotations.
const maxChain = 8

// chain returns the cross certificates that lead from the CA of leaf back to the replaced CAs.
func (t Trust) chain(leaf *x509.Certificate) (chain [][]byte, err error) {
	lineage, err := x509.ParseCertificates(t.Lineage)
	if err != nil {
		return nil, fmt.Errorf("parse the replaced CAs: %w", err)
	}
	issuer := leaf.RawIssuer
	for at := len(lineage) - 1; at > 0 && len(chain) < maxChain; at -= 2 {
		if cross := lineage[at]; bytes.Equal(cross.RawSubject, issuer) {
			chain = append(chain, cross.Raw)
			issuer = cross.RawIssuer
		}
	}
	return chain, nil
}

// CrossSign returns the part of a Lineage that says that next replaces a.
func (a *Authority) CrossSign(next *Authority) ([]byte, error) {
	template := *next.cert
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	template.SerialNumber = serial
	cross, err := x509.CreateCertificate(rand.Reader, &template, a.cert, next.key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	return slices.Concat(a.cert.Raw, cross), nil
}

func fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:])
}
