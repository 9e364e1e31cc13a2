package signing

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
)

// How long requests stay once they are decided, and when nobody decides.
const (
	decidedStays   = time.Hour
	undecidedStays = 24 * time.Hour
)

// end is when a request goes.
func end(r *certificatesv1.CertificateSigningRequest) time.Time {
	denied := find(r, certificatesv1.CertificateDenied)
	failed := find(r, certificatesv1.CertificateFailed)
	approved := find(r, certificatesv1.CertificateApproved)
	switch {
	case denied != nil:
		return denied.LastUpdateTime.Add(decidedStays)
	case failed != nil:
		return failed.LastUpdateTime.Add(decidedStays)
	case approved != nil && len(r.Status.Certificate) > 0:
		return approved.LastUpdateTime.Add(decidedStays)
	}
	return r.CreationTimestamp.Add(undecidedStays)
}

// The usages that the signers allow, in the words of X.509.
var (
	keyUsages = map[certificatesv1.KeyUsage]x509.KeyUsage{
		certificatesv1.UsageDigitalSignature: x509.KeyUsageDigitalSignature,
		certificatesv1.UsageKeyEncipherment:  x509.KeyUsageKeyEncipherment,
	}
	extendedUsages = map[certificatesv1.KeyUsage]x509.ExtKeyUsage{
		certificatesv1.UsageClientAuth: x509.ExtKeyUsageClientAuth,
		certificatesv1.UsageServerAuth: x509.ExtKeyUsageServerAuth,
	}
)

// rules are what a signer signs.
type rules struct {
	// usage must be among those asked for, with a digital signature if node is set; a digital signature and the
	// encipherment of keys may.
	usage certificatesv1.KeyUsage
	// node wants the name and the group of a node; serves wants addresses, which a node that is a client cannot have.
	node, serves bool
}

var signers = map[string]rules{
	certificatesv1.KubeAPIServerClientSignerName:        {usage: certificatesv1.UsageClientAuth},
	certificatesv1.KubeAPIServerClientKubeletSignerName: {usage: certificatesv1.UsageClientAuth, node: true},
	certificatesv1.KubeletServingSignerName:             {usage: certificatesv1.UsageServerAuth, node: true, serves: true},
}

// check returns why a request is not signed.
func (s rules) check(r *x509.CertificateRequest, usages []certificatesv1.KeyUsage) error {
	if s.node {
		if err := s.checkNode(r); err != nil {
			return err
		}
	}
	for _, usage := range usages {
		if _, optional := keyUsages[usage]; !optional && usage != s.usage {
			return fmt.Errorf("invalid usage for the certificate: %s", usage)
		}
	}
	needed := []certificatesv1.KeyUsage{s.usage}
	if s.node {
		needed = append(needed, certificatesv1.UsageDigitalSignature)
	}
	for _, usage := range needed {
		if !slices.Contains(usages, usage) {
			return fmt.Errorf("missing required usage for the certificate: %s", usage)
		}
	}
	return nil
}

func (s rules) checkNode(r *x509.CertificateRequest) error {
	switch {
	case !slices.Equal(r.Subject.Organization, []string{"system:nodes"}):
		return errors.New("subject organization is not system:nodes")
	case !strings.HasPrefix(r.Subject.CommonName, "system:node:"):
		return errors.New("subject common name is not system:node:NAME")
	case s.serves && len(r.DNSNames)+len(r.IPAddresses) == 0:
		return errors.New("DNS or IP subjectAltName is required")
	case !s.serves && len(r.DNSNames) > 0:
		return errors.New("DNS subjectAltNames are not allowed")
	case !s.serves && len(r.IPAddresses) > 0:
		return errors.New("IP subjectAltNames are not allowed")
	case len(r.EmailAddresses) > 0:
		return errors.New("email subjectAltNames are not allowed")
	case len(r.URIs) > 0:
		return errors.New("URI subjectAltNames are not allowed")
	}
	return nil
}
