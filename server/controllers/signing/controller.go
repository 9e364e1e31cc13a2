package signing

import (
	"crypto/sha256"
	"crypto/x509"
	"math/big"
	"slices"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const resource = "certificatesigningrequests.certificates.k8s.io"

// Certificates are backdated to allow for clock skew. That time counts toward their lifetime, unless they are short-lived.
const (
	longestLifetime  = 365 * 24 * time.Hour
	shortestLifetime = 10 * time.Minute
	shortLived       = 8 * time.Hour
	backdated        = 5 * time.Minute
)

// retryDelay is how long to wait after the CA has failed to sign a request.
const retryDelay = 10 * time.Second

// Sign signs a certificate for a public key with the cluster's CA in v, and returns it in PEM. The certificate expires no
// later than the CA.
type Sign func(v fsm.View, template *x509.Certificate, public any) ([]byte, error)

// New returns the controller.
func New(sign Sign) controllers.Controller {
	return controllers.Controller{
		Name:    "certificate-signing-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{resource: controllers.Self},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
			return plan(v, key, now, sign)
		},
	}
}

func plan(v fsm.View, key fsm.Key, now time.Time, sign Sign) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	r := stored.Value.(*certificatesv1.CertificateSigningRequest)
	deadline := deleteAt(r)
	if !now.Before(deadline) {
		p.Delete(resource, r)
		return p
	}
	p.At(deadline)
	rules, ours := signers[r.Spec.SignerName]
	approved := trueCondition(r, certificatesv1.CertificateApproved) != nil
	failed := trueCondition(r, certificatesv1.CertificateFailed) != nil
	if !ours || len(r.Status.Certificate) > 0 || !approved || failed {
		return p
	}

	next := r.DeepCopy()
	request, problem := kinds.ParseSigningRequest(r.Spec.Request)
	if problem == nil {
		problem = rules.check(request, r.Spec.Usages)
	}
	if problem != nil {
		next.Status.Conditions = append(next.Status.Conditions, certificatesv1.CertificateSigningRequestCondition{
			Type: certificatesv1.CertificateFailed, Status: corev1.ConditionTrue, Reason: "SignerValidationFailure",
			Message: problem.Error(), LastUpdateTime: metav1.NewTime(now), LastTransitionTime: metav1.NewTime(now),
		})
		p.UpdateStatus(resource, next)
		return p
	}

	cert, err := sign(v, template(r, request, now), request.PublicKey)
	if err != nil {
		// The problem is with the CA, so drop the error and try again later instead of marking the request as Failed.
		p.At(now.Add(retryDelay))
		return p
	}
	next.Status.Certificate = cert
	p.UpdateStatus(resource, next)
	return p
}

func template(r *certificatesv1.CertificateSigningRequest, request *x509.CertificateRequest, now time.Time) *x509.Certificate {
	lifetime := longestLifetime
	if seconds := r.Spec.ExpirationSeconds; seconds != nil {
		lifetime = min(longestLifetime, max(shortestLifetime, time.Duration(*seconds)*time.Second))
	}
	notBefore := now.Add(-backdated)
	notAfter := now.Add(lifetime)
	if lifetime >= shortLived {
		notAfter = notBefore.Add(lifetime)
	}
	hash := sha256.Sum256([]byte(r.UID))
	t := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(hash[:16]),
		Subject:      request.Subject, DNSNames: request.DNSNames, IPAddresses: request.IPAddresses,
		EmailAddresses: request.EmailAddresses, URIs: request.URIs,
		NotBefore: notBefore, NotAfter: notAfter, BasicConstraintsValid: true,
	}
	for _, usage := range r.Spec.Usages {
		t.KeyUsage |= keyUsages[usage]
		if extended, ok := extendedUsages[usage]; ok && !slices.Contains(t.ExtKeyUsage, extended) {
			t.ExtKeyUsage = append(t.ExtKeyUsage, extended)
		}
	}
	return t
}

func trueCondition(r *certificatesv1.CertificateSigningRequest, kind certificatesv1.RequestConditionType) *certificatesv1.CertificateSigningRequestCondition {
	for i := range r.Status.Conditions {
		if c := &r.Status.Conditions[i]; c.Type == kind && c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return nil
}
