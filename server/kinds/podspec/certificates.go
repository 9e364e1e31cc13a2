package podspec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// ShortestCertificate is the minimum lifetime of a pod's certificate, in seconds.
const ShortestCertificate = 60 * 60

// LongestCertificate returns the maximum lifetime of a pod's certificate from the signer, in seconds.
func LongestCertificate(signer string) int32 {
	const day = 24 * 60 * 60
	if domain, _, _ := strings.Cut(signer, "/"); strings.HasSuffix("."+domain, ".kubernetes.io") {
		return day
	}
	return 91 * day
}

func validateTrustBundle(b *corev1.ClusterTrustBundleProjection, path *field.Path) field.ErrorList {
	errs := validateRelative(b.Path, path.Child("path"))
	switch {
	case b.Name != nil && b.SignerName != nil:
		return append(errs, field.Invalid(path, b, "only one of name and signerName may be used"))
	case b.SignerName != nil:
		errs = append(errs, ValidateSigner(*b.SignerName, path.Child("signerName"))...)
		return append(errs, metav1validation.ValidateLabelSelector(b.LabelSelector,
			metav1validation.LabelSelectorValidationOptions{}, path.Child("labelSelector"))...)
	case b.Name == nil:
		return append(errs, field.Required(path, "either name or signerName must be specified"))
	case b.LabelSelector != nil:
		errs = append(errs, field.Invalid(path.Child("labelSelector"), b.LabelSelector, "labelSelector must be unset if name is specified"))
	}
	for part := range strings.SplitSeq(*b.Name, ":") {
		if problems := validation.IsDNS1123Subdomain(part); len(problems) > 0 {
			return append(errs, field.Invalid(path.Child("name"), *b.Name, "not a valid clustertrustbundlename: "+problems[0]))
		}
	}
	return errs
}

func validatePodCertificate(c *corev1.PodCertificateProjection, path *field.Path) field.ErrorList {
	errs := ValidateSigner(c.SignerName, path.Child("signerName"))
	errs = append(errs, ValidateUserAnnotations(c.UserAnnotations, path.Child("userAnnotations"))...)
	errs = append(errs, oneOf(path.Child("keyType"), c.KeyType, "RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519")...)
	at := path.Child("maxExpirationSeconds")
	longest := LongestCertificate(c.SignerName)
	if seconds := ptr.Deref(c.MaxExpirationSeconds, longest); seconds < ShortestCertificate {
		errs = append(errs, field.Invalid(at, seconds, fmt.Sprintf("if provided, maxExpirationSeconds must be >= %d", ShortestCertificate)))
	} else if seconds > longest {
		errs = append(errs, field.Invalid(at, seconds, fmt.Sprintf("if provided, maxExpirationSeconds must be <= %d", longest)))
	}
	for _, file := range []struct{ name, path string }{
		{"credentialBundlePath", c.CredentialBundlePath}, {"keyPath", c.KeyPath}, {"certificateChainPath", c.CertificateChainPath},
	} {
		if file.path != "" {
			errs = append(errs, validateRelative(file.path, path.Child(file.name))...)
		}
	}
	if c.CredentialBundlePath+c.KeyPath+c.CertificateChainPath == "" {
		errs = append(errs, field.Required(path, "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"))
	}
	return errs
}

// ValidateUserAnnotations checks the annotations that a pod passes to a signer.
func ValidateUserAnnotations(annotations map[string]string, path *field.Path) field.ErrorList {
	if apivalidation.ValidateAnnotationsSize(annotations) != nil {
		return field.ErrorList{field.TooLong(path, "", apivalidation.TotalAnnotationSizeLimitB)}
	}
	var errs field.ErrorList
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		errs = append(errs, validation.IsDomainPrefixedKey(path, strings.ToLower(key))...)
	}
	return errs
}

// ValidateSigner checks the name of a signer: a domain and a path in it.
func ValidateSigner(name string, path *field.Path) field.ErrorList {
	if name == "" {
		return field.ErrorList{field.Required(path, "")}
	}
	domain, rest, found := strings.Cut(name, "/")
	if !found || strings.Contains(rest, "/") {
		return field.ErrorList{field.Invalid(path, name, "must be a fully qualified domain and path of the form 'example.com/signer-name'")}
	}
	var errs field.ErrorList
	if len(domain) > validation.DNS1123SubdomainMaxLength {
		errs = append(errs, field.TooLong(path, "", validation.DNS1123SubdomainMaxLength))
	}
	labels := strings.Split(domain, ".")
	errs = append(errs, validateSegments(domain, labels, validation.IsDNS1123Label, path)...)
	if len(labels) < 2 {
		errs = append(errs, field.Invalid(path, domain, "should be a domain with at least two segments separated by dots"))
	}
	errs = append(errs, validateSegments(rest, strings.Split(rest, "."), validation.IsDNS1123Subdomain, path)...)
	const longest = 2*validation.DNS1123SubdomainMaxLength + validation.DNS1123LabelMaxLength + 2
	if len(name) > longest {
		errs = append(errs, field.TooLong(path, "", longest))
	}
	return errs
}

// validateSegments reports what is wrong with the first of the parts that is not valid.
func validateSegments(whole string, parts []string, check func(string) []string, path *field.Path) field.ErrorList {
	for _, part := range parts {
		var errs field.ErrorList
		for _, message := range check(part) {
			errs = append(errs, field.Invalid(path, whole, fmt.Sprintf("validating label %q: %s", part, message)))
		}
		if len(errs) > 0 {
			return errs
		}
	}
	return nil
}
