package kinds

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/mail"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/server/kinds/podspec"
)

// takePodCertificateStatus lets a signer issue, deny or fail a request, once. Admission checks the signer's right, and
// compares notBefore with the clock.
func takePodCertificateStatus(r, body *certificatesv1.PodCertificateRequest) field.ErrorList {
	old := r.Status
	path := field.NewPath("status")
	r.Status = *body.Status.DeepCopy()
	conditions := r.Status.Conditions
	reject := func(why string) field.ErrorList { return invalid(path, field.OmitValueType{}, []string{why}) }
	switch errs := validatePodCertificateConditions(conditions, path.Child("conditions")); {
	case len(errs) > 0, equality.Semantic.DeepEqual(r.Status, old):
		return errs
	case len(old.Conditions) > 0:
		return reject("immutable after PodCertificateRequest is issued, denied, or failed")
	case len(conditions) == 0:
		return reject(`status is immutable unless transitioning to "Issued", "Denied", or "Failed"`)
	case conditions[0].Type == certificatesv1.PodCertificateRequestConditionTypeIssued:
		if err := validateIssued(r, path); err != nil {
			return field.ErrorList{err}
		}
	case !equality.Semantic.DeepEqual(r.Status, certificatesv1.PodCertificateRequestStatus{Conditions: conditions}):
		return reject("non-condition status fields must be empty when denying or failing the PodCertificateRequest")
	}
	return nil
}

func validatePodCertificateConditions(conditions []metav1.Condition, path *field.Path) field.ErrorList {
	errs := metav1validation.ValidateConditions(conditions, path)
	for i, c := range conditions {
		at := path.Index(i)
		if i > 0 {
			return append(errs, field.Invalid(at.Child("type"), c.Type, `There may be at most one condition with type "Issued", "Denied", or "Failed"`))
		}
		errs = append(errs, oneOf(at.Child("type"), c.Type, certificatesv1.PodCertificateRequestConditionTypeIssued,
			certificatesv1.PodCertificateRequestConditionTypeDenied, certificatesv1.PodCertificateRequestConditionTypeFailed)...)
		errs = append(errs, oneOf(at.Child("status"), c.Status, metav1.ConditionTrue)...)
	}
	return errs
}

// validateIssued returns the first mismatch between the certificate, the request and the times in the status.
func validateIssued(r *certificatesv1.PodCertificateRequest, path *field.Path) *field.Error {
	const margin = 10 * time.Minute
	s := &r.Status
	chain := path.Child("certificateChain")
	refresh := path.Child("beginRefreshAt")
	if len(s.CertificateChain) > maxCertificateChain {
		return field.TooLong(chain, "", maxCertificateChain)
	}
	leaf, err := issuedLeaf([]byte(s.CertificateChain), r.Spec.StubPKCS10Request)
	if err != nil {
		return field.Invalid(chain, field.OmitValueType{}, err.Error())
	}
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	longest := valueOf(r.Spec.MaxExpirationSeconds)
	switch {
	case !s.NotBefore.Equal(&metav1.Time{Time: leaf.NotBefore}):
		return field.Invalid(path.Child("notBefore"), s.NotBefore, "must be set to the NotBefore time encoded in the leaf certificate")
	case !s.NotAfter.Equal(&metav1.Time{Time: leaf.NotAfter}):
		return field.Invalid(path.Child("notAfter"), s.NotAfter, "must be set to the NotAfter time encoded in the leaf certificate")
	case lifetime < podspec.ShortestCertificate*time.Second:
		return field.Invalid(chain, lifetime.String(), "leaf certificate lifetime must be >= 1 hour")
	case lifetime > time.Duration(longest)*time.Second:
		return field.Invalid(chain, lifetime.String(), fmt.Sprintf("leaf certificate lifetime must be <= spec.maxExpirationSeconds (%d)", longest))
	case s.BeginRefreshAt == nil:
		return field.Required(refresh, "must be present and in the range [notbefore+10min, notafter-10min]")
	case s.BeginRefreshAt.Sub(leaf.NotBefore) < margin:
		return field.Invalid(refresh, s.BeginRefreshAt, "must be at least 10 minutes after status.notBefore")
	case leaf.NotAfter.Sub(s.BeginRefreshAt.Time) < margin:
		return field.Invalid(refresh, s.BeginRefreshAt, "must be at least 10 minutes before status.notAfter")
	}
	return nil
}

// issuedLeaf returns the first certificate of a well-formed chain, if it is for the key of the PKCS#10 request.
func issuedLeaf(chain, request []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(chain)
	if block == nil {
		return nil, errors.New("issued certificate chain must contain at least one certificate")
	}
	if err := checkCertificates(chain); err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, err
	}
	stub, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, err
	}
	if key, ok := stub.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !key.Equal(leaf.PublicKey) {
		return nil, errors.New("leaf certificate was not issued to the requested public key")
	}
	for _, name := range leaf.DNSNames {
		if slices.Contains(strings.Split(name, "."), "") {
			return nil, fmt.Errorf("leaf certificate's DNSName %q has an empty label", name)
		}
	}
	for _, address := range leaf.EmailAddresses {
		if _, err := mail.ParseAddress(address); err != nil {
			return nil, fmt.Errorf("leaf certificate should not contain invalid EmailAddress %q", address)
		}
	}
	return leaf, nil
}
