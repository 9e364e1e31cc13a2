package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
)

const (
	// MachineAnnotation of a Node has the machine ID of the agent that holds the node's name.
	MachineAnnotation = "holt.dev/machine"
	// MachinePrefix begins the group that has an agent's machine ID. It is a group, because servers of all releases keep the
	// groups when they renew a certificate.
	MachinePrefix = "system:holt:machine:"
)

// NewMachineID generates the ID of a machine that joins the cluster.
func NewMachineID(clusterID string) string {
	return clusterPart(clusterID) + strings.ToLower(rand.Text())
}

// OfCluster reports whether this cluster generated the machine ID. A restored Node may have the ID of another cluster.
func OfCluster(machineID, clusterID string) bool {
	return strings.HasPrefix(machineID, clusterPart(clusterID))
}

func clusterPart(clusterID string) string { return clusterID[:min(len(clusterID), 8)] + "-" }

// MachineID returns the ID in an agent's certificate. It is empty if the agent has joined through v0.1.0 or v0.2.0.
func MachineID(cert *x509.Certificate) string {
	for _, group := range cert.Subject.Organization {
		if id, ok := strings.CutPrefix(group, MachinePrefix); ok {
			return id
		}
	}
	return ""
}

// Proof shows that the sender of a signing request has the key of an earlier certificate, which may have expired.
type Proof struct {
	Certificate []byte `json:"certificate"`
	Signature   []byte `json:"signature"`
}

// Prove signs a signing request with the pair's key.
func (p Pair) Prove(csrPEM []byte) (*Proof, error) {
	key, err := parseKey(p.KeyPEM)
	if err != nil {
		return nil, err
	}
	signature, err := ecdsa.SignASN1(rand.Reader, key, proofDigest(csrPEM))
	return &Proof{p.CertPEM, signature}, err
}

// Verify returns the earlier certificate, if a present or replaced CA has signed it and its key has signed the request.
func (p *Proof) Verify(t Trust, csrPEM []byte) (*x509.Certificate, error) {
	cert, err := ParseCertificate(p.Certificate)
	if err != nil {
		return nil, err
	}
	key, ok := cert.PublicKey.(*ecdsa.PublicKey)
	if !ok || !t.EverTrusted(cert) || !ecdsa.VerifyASN1(key, proofDigest(csrPEM), p.Signature) {
		return nil, errors.New("the previous certificate is not from this cluster, or its key did not sign the request")
	}
	return cert, nil
}

func proofDigest(csrPEM []byte) []byte {
	sum := sha256.Sum256(slices.Concat([]byte("holt machine proof\n"), csrPEM))
	return sum[:]
}
