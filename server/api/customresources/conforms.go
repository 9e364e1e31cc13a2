package customresources

import (
	"slices"
	"unicode/utf8"

	schemavalidation "k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/validate"
)

// conforms reports whether Kubernetes' validator accepts a value. That validator allocates kilobytes for each field, so
// the common keywords are checked here. Other nodes go to the validator, which also produces all error messages.
func conforms(value any, s *spec.Schema) bool {
	if len(s.AllOf)+len(s.AnyOf)+len(s.OneOf) > 0 || s.Not != nil {
		return accepted(value, *s)
	}
	plain := len(s.Enum) == 0 && s.Format == ""
	switch v := value.(type) {
	case map[string]any:
		allowsExtraFields := s.AdditionalProperties == nil || s.AdditionalProperties.Allows
		if plain && s.Type.Contains("object") && allowsExtraFields {
			return objectConforms(v, s)
		}
	case []any:
		if plain && s.Type.Contains("array") && s.Items != nil && s.Items.Schema != nil {
			items := s.Items.Schema
			invalid := func(item any) bool { return !conforms(item, items) }
			return within(len(v), s.MinItems, s.MaxItems) && !slices.ContainsFunc(v, invalid)
		}
	case string:
		if s.Format == "" && s.Type.Contains("string") && (plain || slices.Contains(s.Enum, value)) {
			if !within(utf8.RuneCountInString(v), s.MinLength, s.MaxLength) {
				return false
			}
			return s.Pattern == "" || validate.Pattern("", "", v, s.Pattern) == nil
		}
	case int64:
		unbounded := len(s.Enum) == 0 && s.MultipleOf == nil && s.Minimum == nil && s.Maximum == nil
		fitsInt32 := v == int64(int32(v))
		integerFormat := s.Format == "" || s.Format == "int32" || s.Format == "int64"
		if unbounded && s.Type.Contains("integer") && fitsInt32 && integerFormat {
			return true
		}
	case bool:
		if plain && s.Type.Contains("boolean") {
			return true
		}
	}
	return accepted(value, *s)
}

func objectConforms(object map[string]any, s *spec.Schema) bool {
	for _, name := range s.Required {
		if _, ok := object[name]; !ok {
			return false
		}
	}
	var child spec.Schema
	for name, value := range object {
		var known bool
		child, known = s.Properties[name]
		if !known && s.AdditionalProperties != nil && s.AdditionalProperties.Schema != nil {
			child = *s.AdditionalProperties.Schema
			known = true
		}
		if known && !conforms(value, &child) {
			return false
		}
	}
	return within(len(object), s.MinProperties, s.MaxProperties)
}

func within(n int, least, most *int64) bool {
	return (least == nil || int64(n) >= *least) && (most == nil || int64(n) <= *most)
}

// accepted runs Kubernetes' validator. It takes a copy of the schema, so the callers' schemas stay on the stack.
func accepted(value any, s spec.Schema) bool {
	return schemavalidation.NewSchemaValidatorFromOpenAPI(&s).Validate(value).IsValid()
}
