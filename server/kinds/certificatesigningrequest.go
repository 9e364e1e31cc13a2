package kinds

import (
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

func certificateSigningRequest() *Kind {
	gvk := certificatesv1.SchemeGroupVersion.WithKind("CertificateSigningRequest")
	newBody := func() fsm.Value { return &certificatesv1.CertificateSigningRequest{} }
	spec := certificatesv1.CertificateSigningRequestSpec{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "certificatesigningrequests", Singular: "certificatesigningrequest", ShortNames: []string{"csr"},
		New:          newBody,
		NewList:      func() runtime.Object { return &certificatesv1.CertificateSigningRequestList{} },
		Prepare:      prepareSigningRequest,
		Validate:     validateSigningRequest,
		ValidateName: func(name string, _ bool) []string { return content.IsPathSegmentName(name) },
		Subresources: map[string]Subresource{
			"status":   statusSubresource(gvk, newBody, takeSigningStatus),
			"approval": statusSubresource(gvk, newBody, takeApproval),
		},
		Fields: func(obj fsm.Value) fields.Set {
			return fields.Set{"spec.signerName": obj.(*certificatesv1.CertificateSigningRequest).Spec.SignerName}
		},
		Columns: []metav1.TableColumnDefinition{
			ageColumn(),
			column("SignerName", "string", spec["signerName"]),
			column("Requestor", "string", spec["request"]),
			column("RequestedDuration", "string", spec["expirationSeconds"]),
			column("Condition", "string", certificatesv1.CertificateSigningRequestStatus{}.SwaggerDoc()["conditions"]),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			r := obj.(*certificatesv1.CertificateSigningRequest)
			requestedDuration := none
			if seconds := r.Spec.ExpirationSeconds; seconds != nil {
				requestedDuration = duration.HumanDuration(time.Duration(*seconds) * time.Second)
			}
			return []any{age(obj, now), orNone(r.Spec.SignerName), r.Spec.Username, requestedDuration, signingState(r)}
		},
	}
}

// prepareSigningRequest clears the requester's identity, which admission fills in, and the status, so that a client cannot
// approve a request as it creates it. After that, spec and status can change only through the subresources.
func prepareSigningRequest(obj, before fsm.Value) {
	r := obj.(*certificatesv1.CertificateSigningRequest)
	if before != nil {
		old := before.(*certificatesv1.CertificateSigningRequest)
		r.Spec = old.Spec
		r.Status = old.Status
		return
	}
	r.Spec.Username = ""
	r.Spec.UID = ""
	r.Spec.Groups = nil
	r.Spec.Extra = nil
	r.Status = certificatesv1.CertificateSigningRequestStatus{}
}

func signingState(r *certificatesv1.CertificateSigningRequest) string {
	state := "Pending"
	failed := ""
	for _, c := range r.Status.Conditions {
		switch {
		case c.Type == certificatesv1.CertificateDenied:
			state = "Denied"
		case c.Type == certificatesv1.CertificateApproved && state == "Pending":
			state = "Approved"
		case c.Type == certificatesv1.CertificateFailed:
			failed = ",Failed"
		}
	}
	state += failed
	if len(r.Status.Certificate) > 0 {
		state += ",Issued"
	}
	return state
}

// takeSigningStatus applies a signer's update: the certificate, and all conditions except Approved and Denied.
func takeSigningStatus(r, body *certificatesv1.CertificateSigningRequest) field.ErrorList {
	old := r.Status
	r.Status = *body.Status.DeepCopy()
	keepDecision(r.Status.Conditions, old.Conditions)
	errs := validateDecision(r.Status.Conditions, old.Conditions, false)
	at := field.NewPath("status", "certificate")
	if len(old.Certificate) > 0 && string(old.Certificate) != string(r.Status.Certificate) {
		errs = append(errs, field.Forbidden(at, "updates may not modify existing certificate content"))
	}
	if err := checkCertificates(r.Status.Certificate); err != nil {
		errs = append(errs, field.Invalid(at, "<certificate data>", err.Error()))
	}
	return append(errs, validateSigningConditions(r.Status.Conditions)...)
}

// takeApproval applies an approver's update, which can change only the conditions.
func takeApproval(r, body *certificatesv1.CertificateSigningRequest) field.ErrorList {
	old := r.Status.Conditions
	r.Status.Conditions = body.DeepCopy().Status.Conditions
	return append(validateDecision(r.Status.Conditions, old, true), validateSigningConditions(r.Status.Conditions)...)
}

// keepDecision restores the old Approved and Denied conditions, so that a signer cannot change them by accident. If their
// number has changed, it leaves them for validateDecision to reject.
func keepDecision(conditions, old []certificatesv1.CertificateSigningRequestCondition) {
	for _, kind := range decisions {
		newIndexes := conditionsOf(conditions, kind)
		oldIndexes := conditionsOf(old, kind)
		if len(newIndexes) != len(oldIndexes) {
			continue
		}
		for i := range newIndexes {
			conditions[newIndexes[i]] = old[oldIndexes[i]]
		}
	}
}

// conditionsOf returns the indexes of the conditions of one type.
func conditionsOf(conditions []certificatesv1.CertificateSigningRequestCondition, kind certificatesv1.RequestConditionType) []int {
	var at []int
	for i, c := range conditions {
		if c.Type == kind {
			at = append(at, i)
		}
	}
	return at
}
