package kinds

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// Bounds of a PodCertificateRequest, in bytes.
const (
	maxUID              = 128
	maxStubRequest      = 10 << 10
	maxCertificateChain = 100 << 10
)

func podCertificateRequest() *Kind {
	type request = certificatesv1.PodCertificateRequest
	gvk := certificatesv1.SchemeGroupVersion.WithKind("PodCertificateRequest")
	newBody := func() fsm.Value { return &request{} }
	doc := certificatesv1.PodCertificateRequestSpec{}.SwaggerDoc()
	return &Kind{
		GVK:      gvk,
		Resource: "podcertificaterequests", Singular: "podcertificaterequest",
		Namespaced: true, RequiresResourceVersion: true,
		New:     newBody,
		NewList: func() runtime.Object { return &certificatesv1.PodCertificateRequestList{} },
		Default: func(obj fsm.Value) { setDefaultPointer(&obj.(*request).Spec.MaxExpirationSeconds, 24*60*60) },
		Prepare: preparer[*request]{
			initStatus: func(r *request) { r.Status = certificatesv1.PodCertificateRequestStatus{} },
			keepStatus: func(r, old *request) { r.Status = old.Status },
		}.prepare,
		ValidateCreate: validatePodCertificateRequest,
		ValidateUpdate: func(obj, old fsm.Value) field.ErrorList {
			return apivalidation.ValidateImmutableField(obj.(*request).Spec, old.(*request).Spec, field.NewPath("spec"))
		},
		Subresources: map[string]Subresource{"status": statusOnlySubresource(gvk, newBody, takePodCertificateStatus)},
		Fields: func(obj fsm.Value) fields.Set {
			s := &obj.(*request).Spec
			return fields.Set{"spec.signerName": s.SignerName, "spec.podName": s.PodName, "spec.nodeName": string(s.NodeName)}
		},
		Columns: []metav1.TableColumnDefinition{
			column("PodName", "string", doc["podName"]), column("ServiceAccountName", "string", doc["serviceAccountName"]),
			column("NodeName", "string", doc["nodeName"]), column("SignerName", "string", doc["signerName"]),
			column("State", "string", "Pending, Issued, Denied or Failed."),
			wide("UnverifiedUserAnnotations", "string", doc["unverifiedUserAnnotations"]),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			r := obj.(*request)
			state := "Pending"
			if len(r.Status.Conditions) > 0 {
				state = r.Status.Conditions[0].Type
			}
			return []any{r.Spec.PodName, r.Spec.ServiceAccountName, string(r.Spec.NodeName), r.Spec.SignerName, state,
				labels.FormatLabels(r.Spec.UnverifiedUserAnnotations)}
		},
	}
}

func validatePodCertificateRequest(obj fsm.Value) field.ErrorList {
	s := &obj.(*certificatesv1.PodCertificateRequest).Spec
	path := field.NewPath("spec")
	errs := podspec.ValidateSigner(s.SignerName, path.Child("signerName"))
	errs = append(errs, podspec.ValidateUserAnnotations(s.UnverifiedUserAnnotations, path.Child("unverifiedUserAnnotations"))...)
	reference := func(to, name string, uid types.UID) {
		errs = append(errs, invalid(path.Child(to+"Name"), name, apivalidation.NameIsDNSSubdomain(name, false))...)
		if uid == "" {
			errs = append(errs, field.Invalid(path.Child(to+"UID"), uid, "must not be empty"))
		} else if len(uid) > maxUID {
			errs = append(errs, field.TooLong(path.Child(to+"UID"), uid, maxUID))
		}
	}
	reference("pod", s.PodName, s.PodUID)
	reference("serviceAccount", s.ServiceAccountName, s.ServiceAccountUID)
	reference("node", string(s.NodeName), s.NodeUID)
	seconds := valueOf(s.MaxExpirationSeconds)
	longest := podspec.LongestCertificate(s.SignerName)
	if seconds < podspec.ShortestCertificate || seconds > longest {
		errs = append(errs, field.Invalid(path.Child("maxExpirationSeconds"), seconds,
			fmt.Sprintf("must be in the range [%d, %d]", podspec.ShortestCertificate, longest)))
	}
	at := path.Child("stubPKCS10Request")
	if len(s.StubPKCS10Request) > maxStubRequest {
		errs = append(errs, field.TooLong(at, "", maxStubRequest))
	} else if problem := stubProblem(s.StubPKCS10Request); problem != "" {
		errs = append(errs, field.Invalid(at, field.OmitValueType{}, problem))
	}
	return errs
}

// stubProblem says why a PKCS#10 request does not prove the possession of an allowed key. It is empty for a valid request.
func stubProblem(der []byte) string {
	stub, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return "must be a valid PKCS#10 CSR"
	}
	switch key := stub.PublicKey.(type) {
	case ed25519.PublicKey:
	case *ecdsa.PublicKey:
		if key.Params().BitSize < 256 {
			return "elliptic public keys must use curve P256, P384, or P521"
		}
	case *rsa.PublicKey:
		if bits := 8 * key.Size(); bits != 3072 && bits != 4096 {
			return "RSA keys must have modulus size 3072 or 4096"
		}
	default:
		return "unknown public key type; supported types are Ed25519, ECDSA, and RSA"
	}
	if stub.CheckSignature() != nil {
		return "invalid signature"
	}
	return ""
}
