package crdspec

import (
	"reflect"
	"slices"
	"strings"
	"unicode"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// Kubernetes' limits.
const (
	maxSelectableFields = 8
	maxWarning          = 256
)

// maxPath bounds the length of the JSON paths of printer columns and the scale subresource. Each step of a path adds
// recursion or nesting when it is parsed or set.
const maxPath = 1024

type version = apiextensionsv1.CustomResourceDefinitionVersion

func checkVersions(r *report, versions []version) {
	path := field.NewPath("spec", "versions")
	// A schema that all versions share is checked once. Kubernetes reports its errors under spec.validation.
	differsFromFirst := func(v version) bool { return !reflect.DeepEqual(v.Schema, versions[0].Schema) }
	shared := len(versions) > 0 && !slices.ContainsFunc(versions[1:], differsFromFirst)
	schemas := &schemaChecker{report: r}
	var names []string
	var s *structural.Structural
	storage := 0
	for i := range versions {
		v := &versions[i]
		at := path.Index(i)
		names = append(names, v.Name)
		if v.Storage {
			storage++
		}
		r.invalid(at.Child("name"), v.Name, validation.IsDNS1035Label(v.Name)...)
		checkDeprecation(r, v, at.Child("deprecationWarning"))
		checkColumns(r, v.AdditionalPrinterColumns, at.Child("additionalPrinterColumns"))
		switch {
		case v.Schema == nil || v.Schema.OpenAPIV3Schema == nil:
			r.add(field.Required(at.Child("schema", "openAPIV3Schema"), ""))
			continue
		case !shared:
			s = schemas.root(v.Schema.OpenAPIV3Schema, at.Child("schema", "openAPIV3Schema"))
		case i == 0:
			s = schemas.root(v.Schema.OpenAPIV3Schema, field.NewPath("spec", "validation", "openAPIV3Schema"))
		}
		if v.Subresources != nil {
			checkSubresources(r, v, at)
		}
		if s != nil {
			checkSelectable(r, v.SelectableFields, s, at.Child("selectableFields"))
		}
	}
	if hasDuplicates(names) {
		r.invalid(path, names, "must contain unique version names")
	}
	if storage != 1 {
		r.invalid(path, names, "must have exactly one version marked as storage version")
	}
}

func checkDeprecation(r *report, v *version, path *field.Path) {
	switch text := v.DeprecationWarning; {
	case text == nil:
	case !v.Deprecated:
		r.invalid(path, *text, "can only be set for deprecated versions")
	case *text == "":
		r.invalid(path, *text, "must not be an empty string")
	case len(*text) > maxWarning:
		r.invalid(path, *text, "must be <= 256 characters long")
	case strings.ContainsFunc(*text, func(c rune) bool { return !unicode.IsPrint(c) }):
		r.invalid(path, *text, "must only contain printable UTF-8 characters")
	}
}

func checkColumns(r *report, columns []apiextensionsv1.CustomResourceColumnDefinition, path *field.Path) {
	for i, c := range columns {
		at := path.Index(i)
		r.required(at.Child("name"), c.Name)
		r.required(at.Child("type"), c.Type)
		r.oneOf(at.Child("type"), c.Type, "boolean", "date", "integer", "number", "string")
		r.oneOf(at.Child("format"), c.Format, "byte", "date", "date-time", "double", "float", "int32", "int64", "password")
		if len(c.JSONPath) > maxPath {
			r.add(field.TooLong(at.Child("JSONPath"), "", maxPath))
		}
		if r.required(at.Child("JSONPath"), c.JSONPath) && c.JSONPath[0] != '.' {
			r.invalid(at.Child("JSONPath"), c.JSONPath, "must be a simple json path starting with .")
		}
	}
}

func checkSubresources(r *report, v *version, path *field.Path) {
	// The status is validated alone, so no keyword at the root may tie it to other fields.
	s := v.Schema.OpenAPIV3Schema
	hasAlternatives := len(s.AllOf)+len(s.AnyOf)+len(s.OneOf)+len(s.Enum) > 0 || s.Not != nil
	constrainsWholeObject := s.Default != nil || s.MinProperties != nil || s.MaxProperties != nil || s.XMapType != nil
	if v.Subresources.Status != nil && (hasAlternatives || constrainsWholeObject) {
		r.invalid(path.Child("schema", "openAPIV3Schema"), field.OmitValueType{}, "allOf, anyOf, oneOf, not, enum, default, minProperties, "+
			"maxProperties and x-kubernetes-map-type are not allowed at the root of the schema if the status subresource is enabled")
	}
	scale := v.Subresources.Scale
	if scale == nil {
		return
	}
	under := func(name, value string, roots ...string) {
		at := path.Child("subresources", "scale", name)
		if len(value) > maxPath {
			r.add(field.TooLong(at, "", maxPath))
		}
		if r.required(at, value) && !slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(value, root+".") }) {
			r.invalid(at, value, "should be a json path under "+strings.Join(roots, " or "))
		}
	}
	under("specReplicasPath", scale.SpecReplicasPath, ".spec")
	under("statusReplicasPath", scale.StatusReplicasPath, ".status")
	if p := ptr.Deref(scale.LabelSelectorPath, ""); p != "" {
		under("labelSelectorPath", p, ".spec", ".status")
	}
}

func checkSelectable(r *report, selectable []apiextensionsv1.SelectableField, s *structural.Structural, path *field.Path) {
	if len(selectable) > maxSelectableFields {
		r.add(field.TooMany(path, len(selectable), maxSelectableFields))
		return
	}
	for i, f := range selectable {
		at := path.Index(i).Child("jsonPath")
		if !r.required(at, f.JSONPath) {
			continue
		}
		switch to, target, err := cel.ValidFieldPath(f.JSONPath, s, cel.WithFieldPathAllowArrayNotation(false)); {
		case err != nil:
			r.invalid(at, f.JSONPath, "is an invalid path: "+err.Error())
		case to.Root().String() == "metadata":
			r.invalid(at, f.JSONPath, "must not point to fields in metadata")
		case target == nil || !slices.Contains([]string{"string", "boolean", "integer"}, target.Type):
			r.invalid(at, f.JSONPath, "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.")
		case slices.Contains(selectable[:i], f):
			r.add(field.Duplicate(at, f.JSONPath))
		}
	}
}
