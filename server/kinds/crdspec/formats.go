package crdspec

import (
	"fmt"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	schemavalidation "k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/kube-openapi/pkg/validation/spec"
)

// maxWarnings bounds the headers of a response.
const maxWarnings = 16

// Warnings returns a warning for each format in a CRD's schemas that validation does not recognize.
func Warnings(d *apiextensionsv1.CustomResourceDefinition) []string {
	found := sets.New[string]()
	for _, v := range d.Spec.Versions {
		if v.Schema != nil {
			unknownFormats(v.Schema.OpenAPIV3Schema, found)
		}
	}
	return sets.List(found)[:min(len(found), maxWarnings)]
}

func unknownFormats(s *apiextensionsv1.JSONSchemaProps, found sets.Set[string]) {
	if s == nil {
		return
	}
	if s.Format != "" {
		one := &spec.Schema{SchemaProps: spec.SchemaProps{Format: s.Format, Type: []string{s.Type}}}
		for _, format := range schemavalidation.GetUnrecognizedFormats(one, environment.DefaultCompatibilityVersion()) {
			found.Insert(fmt.Sprintf("unrecognized format %.256q", format))
		}
	}
	for _, p := range s.Properties {
		unknownFormats(&p, found)
	}
	for _, list := range [][]apiextensionsv1.JSONSchemaProps{s.AllOf, s.AnyOf, s.OneOf} {
		for i := range list {
			unknownFormats(&list[i], found)
		}
	}
	unknownFormats(s.Not, found)
	if s.Items != nil {
		unknownFormats(s.Items.Schema, found)
	}
	if s.AdditionalProperties != nil {
		unknownFormats(s.AdditionalProperties.Schema, found)
	}
}
