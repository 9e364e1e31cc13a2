package kinds

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/podspec"
)

// maxTrustBundle is how large a bundle may be, in bytes.
const maxTrustBundle = 1 << 20

func clusterTrustBundle() *Kind {
	return &Kind{
		GVK:      certificatesv1.SchemeGroupVersion.WithKind("ClusterTrustBundle"),
		Resource: "clustertrustbundles", Singular: "clustertrustbundle",
		RequiresResourceVersion: true,
		New:                     func() fsm.Value { return &certificatesv1.ClusterTrustBundle{} },
		NewList:                 func() runtime.Object { return &certificatesv1.ClusterTrustBundleList{} },
		ValidateName:            func(name string, _ bool) []string { return content.IsPathSegmentName(name) },
		Validate:                validateBundleOwner,
		ValidateCreate: func(obj fsm.Value) field.ErrorList {
			return validateTrustBundle(obj.(*certificatesv1.ClusterTrustBundle).Spec.TrustBundle)
		},
		ValidateUpdate: func(obj, before fsm.Value) field.ErrorList {
			b := obj.(*certificatesv1.ClusterTrustBundle)
			old := before.(*certificatesv1.ClusterTrustBundle)
			errs := apivalidation.ValidateImmutableField(b.Spec.SignerName, old.Spec.SignerName, field.NewPath("spec", "signerName"))
			if b.Spec.TrustBundle != old.Spec.TrustBundle {
				errs = append(errs, validateTrustBundle(b.Spec.TrustBundle)...)
			}
			return errs
		},
		Fields: func(obj fsm.Value) fields.Set {
			return fields.Set{"spec.signerName": obj.(*certificatesv1.ClusterTrustBundle).Spec.SignerName}
		},
		Columns: []metav1.TableColumnDefinition{
			column("SignerName", "string", certificatesv1.ClusterTrustBundleSpec{}.SwaggerDoc()["signerName"]),
		},
		Row: func(obj fsm.Value, _ time.Time) []any {
			return []any{orNone(obj.(*certificatesv1.ClusterTrustBundle).Spec.SignerName)}
		},
	}
}

// validateBundleOwner requires the name of a signer's bundle to start with the signer's name, so that no other bundle can
// be mistaken for it.
func validateBundleOwner(obj fsm.Value) field.ErrorList {
	b := obj.(*certificatesv1.ClusterTrustBundle)
	at := field.NewPath("metadata", "name")
	if b.Spec.SignerName == "" {
		if strings.Contains(b.Name, ":") {
			return field.ErrorList{field.Invalid(at, b.Name, `ClusterTrustBundle without signer name must not have ":" in its name`)}
		}
		return invalid(at, b.Name, apivalidation.NameIsDNSSubdomain(b.Name, false))
	}
	errs := podspec.ValidateSigner(b.Spec.SignerName, field.NewPath("spec", "signerName"))
	prefix := strings.ReplaceAll(b.Spec.SignerName, "/", ":") + ":"
	name, found := strings.CutPrefix(b.Name, prefix)
	if !found {
		return append(errs, field.Invalid(at, b.Name,
			fmt.Sprintf("ClusterTrustBundle for signerName %s must be named with prefix %s", b.Spec.SignerName, prefix)))
	}
	return append(errs, invalid(at, b.Name, apivalidation.NameIsDNSSubdomain(name, false))...)
}

// validateTrustBundle checks that a bundle contains only CA certificates, without duplicates.
func validateTrustBundle(text string) field.ErrorList {
	path := field.NewPath("spec", "trustBundle")
	if len(text) > maxTrustBundle {
		return field.ErrorList{field.TooLong(path, "", maxTrustBundle)}
	}
	var errs field.ErrorList
	reject := func(format string, args ...any) {
		errs = append(errs, field.Invalid(path, "<value omitted>", fmt.Sprintf(format, args...)))
	}
	first := map[string]int{}
	rest := []byte(text)
	for i := 0; ; i++ {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		if problem := anchorProblem(block); problem != "" {
			reject("entry %d %s", i, problem)
		} else if j, twice := first[string(block.Bytes)]; twice {
			reject("duplicate trust anchor (indices [%d %d])", j, i)
		} else {
			first[string(block.Bytes)] = i
		}
	}
	if len(errs)+len(first) == 0 {
		reject("at least one trust anchor must be provided")
	}
	return errs
}

// anchorProblem explains why a block is not a CA certificate. It returns "" for a valid block.
func anchorProblem(block *pem.Block) string {
	if block.Type != "CERTIFICATE" {
		return "has bad block type: " + block.Type
	}
	if len(block.Headers) > 0 {
		return "has PEM block headers"
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	switch {
	case err != nil:
		return "does not parse as X.509"
	case !cert.IsCA:
		return "does not have the CA bit set"
	case !cert.BasicConstraintsValid:
		return "has invalid basic constraints"
	}
	return ""
}
