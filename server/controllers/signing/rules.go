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

// How long a request is kept after it was decided, and if it never is.
const (
	decidedRetention   = time.Hour
	undecidedRetention = 24 * time.Hour
)

// deleteAt returns when a request is deleted.
func deleteAt(r *certificatesv1.CertificateSigningRequest) time.Time {
	denied := trueCondition(r, certificatesv1.CertificateDenied)
	failed := trueCondition(r, certificatesv1.CertificateFailed)
	approved := trueCondition(r, certificatesv1.CertificateApproved)
	switch {
	case denied != nil:
		return denied.LastUpdateTime.Add(decidedRetention)
	case failed != nil:
		return failed.LastUpdateTime.Add(decidedRetention)
	case approved != nil && len(r.Status.Certificate) > 0:
		return approved.LastUpdateTime.Add(decidedRetention)
	}
	return r.CreationTimestamp.Add(undecidedRetention)
}

// The usages that the signers allow, mapped to their X.509 values.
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

// rules describe which requests a signer accepts.
type rules struct {
	// usage must be among the requested usages. Digital signature and key encipherment are also allowed, and a node must
	// request digital signature.
	usage certificatesv1.KeyUsage
	// node requires the subject of a node. serves requires a DNS name or an IP address, which the client certificate of a
	// node must not have.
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
