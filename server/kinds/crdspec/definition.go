package crdspec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxErrors bounds the errors of one response. Joining them takes quadratic time.
const maxErrors = 100

// Truncate keeps the first errors of a long list, and says how many it left out.
func Truncate(errs field.ErrorList) field.ErrorList {
	if len(errs) <= maxErrors {
		return errs
	}
	return append(errs[:maxErrors], field.Invalid(nil, field.OmitValueType{}, fmt.Sprintf("and %d more errors", len(errs)-maxErrors)))
}

// report collects errors.
type report struct{ errs field.ErrorList }

func (r *report) add(errs ...*field.Error) { r.errs = append(r.errs, errs...) }

func (r *report) invalid(path *field.Path, value any, messages ...string) {
	if len(messages) > 0 {
		r.add(field.Invalid(path, value, strings.Join(messages, ",")))
	}
}

// required adds an error if the value is empty, and reports whether it is set.
func (r *report) required(path *field.Path, value string) bool {
	if value == "" {
		r.add(field.Required(path, ""))
	}
	return value != ""
}

// oneOf adds an error unless the value is empty or one of the allowed values.
func (r *report) oneOf(path *field.Path, value string, allowed ...string) {
	if value != "" && !slices.Contains(allowed, value) {
		r.add(field.NotSupported(path, value, allowed))
	}
}

// Validate returns the errors of a CRD whose defaults are set. old is nil for a new CRD.
func Validate(d, old *apiextensionsv1.CustomResourceDefinition) field.ErrorList {
	r := &report{}
	spec := &d.Spec
	path := field.NewPath("spec")
	if d.Name != spec.Names.Plural+"."+spec.Group {
		r.invalid(field.NewPath("metadata", "name"), d.Name, `must be spec.names.plural+"."+spec.group`)
	}
	if at := path.Child("group"); r.required(at, spec.Group) {
		r.invalid(at, spec.Group, validation.IsDNS1123Subdomain(spec.Group)...)
		if !strings.Contains(spec.Group, ".") {
			r.invalid(at, spec.Group, "should be a domain with at least one dot")
		}
	}
	r.required(path.Child("scope"), string(spec.Scope))
	r.oneOf(path.Child("scope"), string(spec.Scope), "Cluster", "Namespaced")
	r.required(path.Child("names", "plural"), spec.Names.Plural)
	r.required(path.Child("names", "kind"), spec.Names.Kind)
	r.add(ValidateNames(&spec.Names, path.Child("names"))...)
	if spec.PreserveUnknownFields {
		r.invalid(path.Child("preserveUnknownFields"), true,
			"cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead")
	}
	if old == nil || !reflect.DeepEqual(spec.Versions, old.Spec.Versions) {
		checkVersions(r, spec.Versions)
	}
	checkConversion(r, spec.Conversion, path.Child("conversion"))
	checkStoredVersions(r, d)
	checkApproval(r, d)
	if old != nil && apihelpers.IsCRDConditionTrue(old, apiextensionsv1.Established) {
		r.add(apivalidation.ValidateImmutableField(spec.Scope, old.Spec.Scope, path.Child("scope"))...)
		r.add(apivalidation.ValidateImmutableField(spec.Names.Kind, old.Spec.Names.Kind, path.Child("names", "kind"))...)
		if hasBadBundle(d) && !hasBadBundle(old) { // a new CRD may have a placeholder that a tool replaces later
			r.invalid(path.Child("conversion", "webhookClientConfig", "caBundle"), field.OmitValueType{},
				"unable to load root certificates: unable to parse bytes as PEM block")
		}
	}
	return Truncate(r.errs)
}

// ValidateNames checks the spelling of the names that are set.
func ValidateNames(names *apiextensionsv1.CustomResourceDefinitionNames, path *field.Path) field.ErrorList {
	var r report
	type namedValue struct{ field, value string }
	for _, n := range []namedValue{{"plural", names.Plural}, {"singular", names.Singular}} {
		if n.value != "" {
			r.invalid(path.Child(n.field), n.value, validation.IsDNS1035Label(n.value)...)
		}
	}
	for _, n := range []namedValue{{"kind", names.Kind}, {"listKind", names.ListKind}} {
		problems := validation.IsDNS1035Label(strings.ToLower(n.value))
		if n.value != "" && len(problems) > 0 {
			r.invalid(path.Child(n.field), n.value, "may have mixed case, but should otherwise match: "+strings.Join(problems, ","))
		}
	}
	if names.Kind != "" && names.Kind == names.ListKind {
		r.invalid(path.Child("listKind"), names.ListKind, "kind and listKind may not be the same")
	}
	for i, name := range names.ShortNames {
		r.invalid(path.Child("shortNames").Index(i), name, validation.IsDNS1035Label(name)...)
	}
	for i, name := range names.Categories {
		r.invalid(path.Child("categories").Index(i), name, validation.IsDNS1035Label(name)...)
	}
	return Truncate(r.errs)
}

func checkStoredVersions(r *report, d *apiextensionsv1.CustomResourceDefinition) {
	for i, name := range d.Status.StoredVersions {
		if _, err := apihelpers.GetSchemaForVersion(d, name); err != nil {
			r.invalid(field.NewPath("status", "storedVersions").Index(i), name, fmt.Sprintf(
				"missing from spec.versions; %[1]s was previously a storage version, and must remain in spec.versions until a storage "+
					"migration ensures no data remains persisted in %[1]s and removes %[1]s from status.storedVersions", name))
		}
	}
}

// checkApproval requires the approval annotation for groups under k8s.io and kubernetes.io.
func checkApproval(r *report, d *apiextensionsv1.CustomResourceDefinition) {
	if !apihelpers.IsProtectedCommunityGroup(d.Spec.Group) {
		return
	}
	path := field.NewPath("metadata", "annotations").Key(apiextensionsv1.KubeAPIApprovedAnnotation)
	switch state, reason := apihelpers.GetAPIApprovalState(d.Annotations); state {
	case apihelpers.APIApprovalMissing:
		r.add(field.Required(path, reason))
	case apihelpers.APIApprovalInvalid:
		r.invalid(path, d.Annotations[apiextensionsv1.KubeAPIApprovedAnnotation], reason)
	}
}
