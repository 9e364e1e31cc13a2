package kinds

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// minCertificateSeconds is the shortest lifetime that a request may ask for.
const minCertificateSeconds = 600

// certificateUsages lists the valid key usages, sorted by name.
var certificateUsages = slices.Sorted(slices.Values([]certificatesv1.KeyUsage{
	certificatesv1.UsageSigning, certificatesv1.UsageDigitalSignature, certificatesv1.UsageContentCommitment,
	certificatesv1.UsageKeyEncipherment, certificatesv1.UsageKeyAgreement, certificatesv1.UsageDataEncipherment,
	certificatesv1.UsageCertSign, certificatesv1.UsageCRLSign, certificatesv1.UsageEncipherOnly, certificatesv1.UsageDecipherOnly,
	certificatesv1.UsageAny, certificatesv1.UsageServerAuth, certificatesv1.UsageClientAuth, certificatesv1.UsageCodeSigning,
	certificatesv1.UsageEmailProtection, certificatesv1.UsageSMIME, certificatesv1.UsageIPsecEndSystem,
	certificatesv1.UsageIPsecTunnel, certificatesv1.UsageIPsecUser, certificatesv1.UsageTimestamping,
	certificatesv1.UsageOCSPSigning, certificatesv1.UsageMicrosoftSGC, certificatesv1.UsageNetscapeSGC,
}))

// decisions are the conditions that only the approval subresource may add. They can never be removed.
var decisions = []certificatesv1.RequestConditionType{certificatesv1.CertificateApproved, certificatesv1.CertificateDenied}

func validateSigningRequest(obj fsm.Value) field.ErrorList {
	r := obj.(*certificatesv1.CertificateSigningRequest)
	path := field.NewPath("spec")
	var errs field.ErrorList
	if _, err := ParseSigningRequest(r.Spec.Request); err != nil {
		errs = append(errs, field.Invalid(path.Child("request"), r.Spec.Request, err.Error()))
	}
	at := path.Child("usages")
	if len(r.Spec.Usages) == 0 {
		errs = append(errs, field.Required(at, ""))
	}
	seen := sets.New[certificatesv1.KeyUsage]()
	for i, usage := range r.Spec.Usages {
		errs = append(errs, oneOf(at.Index(i), usage, certificateUsages...)...)
		if seen.Has(usage) {
			errs = append(errs, field.Duplicate(at.Index(i), usage))
		}
		seen.Insert(usage)
	}
	errs = append(errs, podspec.ValidateSigner(r.Spec.SignerName, path.Child("signerName"))...)
	if seconds := r.Spec.ExpirationSeconds; seconds != nil && *seconds < minCertificateSeconds {
		errs = append(errs, field.Invalid(path.Child("expirationSeconds"), *seconds, "may not specify a duration less than 600 seconds (10 minutes)"))
	}
	return errs
}

// ParseSigningRequest parses the PEM-encoded PKCS #10 request of a CertificateSigningRequest. It also checks the
// signature, which proves that the sender has the private key. If only that check fails, it returns the request along with
// the error.
func ParseSigningRequest(data []byte) (*x509.CertificateRequest, error) {
	block, _ := pem.Decode(data)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, errors.New("PEM block type must be CERTIFICATE REQUEST")
	}
	r, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	return r, r.CheckSignature()
}

func validateSigningConditions(conditions []certificatesv1.CertificateSigningRequestCondition) field.ErrorList {
	path := field.NewPath("status", "conditions")
	var errs field.ErrorList
	seen := sets.New[certificatesv1.RequestConditionType]()
	for i, c := range conditions {
		at := path.Index(i)
		final := c.Type == certificatesv1.CertificateFailed || slices.Contains(decisions, c.Type)
		switch {
		case c.Type == "":
			errs = append(errs, field.Required(at.Child("type"), ""))
		case seen.Has(c.Type):
			errs = append(errs, field.Duplicate(at.Child("type"), c.Type))
		}
		switch {
		case c.Status == "":
			errs = append(errs, field.Required(at.Child("status"), ""))
		case final:
			errs = append(errs, oneOf(at.Child("status"), c.Status, corev1.ConditionTrue)...)
		default:
			errs = append(errs, oneOf(at.Child("status"), c.Status, corev1.ConditionFalse, corev1.ConditionTrue, corev1.ConditionUnknown)...)
		}
		if slices.Contains(decisions, c.Type) && !seen.Has(c.Type) && seen.HasAny(decisions...) {
			errs = append(errs, field.Invalid(path, c.Type, "Approved and Denied conditions are mutually exclusive"))
		}
		seen.Insert(c.Type)
	}
	return errs
}

// validateDecision rejects the removal of an Approved, Denied or Failed condition. Only an approver may add Approved or
// Denied.
func validateDecision(conditions, old []certificatesv1.CertificateSigningRequestCondition, approver bool) field.ErrorList {
	path := field.NewPath("status", "conditions")
	var errs field.ErrorList
	for _, kind := range append(slices.Clone(decisions), certificatesv1.CertificateFailed) {
		newCount := len(conditionsOf(conditions, kind))
		oldCount := len(conditionsOf(old, kind))
		switch {
		case newCount < oldCount:
			errs = append(errs, field.Forbidden(path, fmt.Sprintf("updates may not remove a condition of type %q", kind)))
		case newCount > oldCount && !approver && slices.Contains(decisions, kind):
			errs = append(errs, field.Forbidden(path, fmt.Sprintf("updates may not add a condition of type %q", kind)))
		}
	}
	return errs
}

// checkCertificates checks that data is empty or is PEM that contains only certificates.
func checkCertificates(data []byte) error {
	if len(data) == 0 {
		return nil
	}
	found := false
	for {
		block, rest := pem.Decode(data)
		switch {
		case block == nil && !found:
			return errors.New("must contain at least one CERTIFICATE PEM block")
		case block == nil:
			return nil
		case block.Type != "CERTIFICATE":
			return fmt.Errorf("only CERTIFICATE PEM blocks are allowed, found %q", block.Type)
		case len(block.Headers) > 0:
			return errors.New("no PEM block headers are permitted")
		}
		certs, err := x509.ParseCertificates(block.Bytes)
		if err != nil {
			return err
		}
		if len(certs) == 0 {
			return errors.New("found CERTIFICATE PEM block containing 0 certificates")
		}
		data = rest
		found = true
	}
}
