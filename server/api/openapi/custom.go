package openapi

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	structuralv2 "k8s.io/apiextensions-apiserver/pkg/controller/openapi/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/kinds"
)

// dialect is the version of OpenAPI that a custom schema is written for. Version 2 lacks nullable, oneOf and more.
type dialect int

const (
	dialectV2 dialect = iota
	dialectV3
)

// custom adds the paths and schemas of a stored CRD, unless a built-in kind has its resource.
func (d *described) custom(api *catalog.API, stored *apiextensionsv1.CustomResourceDefinition, to dialect) error {
	gv := api.GroupVersion
	names := &stored.Status.AcceptedNames
	if _, taken := d.paths["/"+pathOf(gv)+"/"+names.Plural]; taken {
		return nil
	}
	whole, err := kinds.WholeDefinition(stored)
	if err != nil {
		return fmt.Errorf("describe %s: %w", stored.Name, err)
	}
	version := api.Version(&whole.Spec)
	content, err := d.schemas.customObject(version.Schema, to)
	if err != nil {
		return fmt.Errorf("describe %s: %w", stored.Name, err)
	}
	if len(version.SelectableFields) > 0 {
		var fields []any
		for _, f := range version.SelectableFields {
			fields = append(fields, map[string]any{"fieldPath": strings.TrimPrefix(f.JSONPath, ".")})
		}
		content.AddExtension("x-kubernetes-selectable-fields", fields)
	}
	k := &kinds.Kind{GVK: gv.WithKind(names.Kind), Resource: names.Plural, Namespaced: whole.Spec.Scope == apiextensionsv1.NamespaceScoped}
	object := d.schemas.defineCustom(k.GVK, content)
	list := d.schemas.defineCustom(gv.WithKind(names.ListKind), d.schemas.customList(names, object))
	item, one := d.resource(k, endpoint{object: object, custom: true}, list)
	subresource := func(name string, gvk schema.GroupVersionKind, body spec.Schema) {
		e := one
		e.gvk = gvk
		e.object = body
		e.answer = body
		e.suffix = one.suffix + title(name)
		d.add(item+"/"+name, k, map[string]endpoint{"get": e, "patch": e, "update": e})
	}
	if subs := version.Subresources; subs != nil && subs.Status != nil {
		subresource("status", k.GVK, object)
	}
	if subs := version.Subresources; subs != nil && subs.Scale != nil {
		subresource("scale", autoscalingv1.SchemeGroupVersion.WithKind("Scale"), d.schemas.of(reflect.TypeFor[autoscalingv1.Scale]()))
	}
	return nil
}

// defineCustom adds a definition under a name such as com.example.v1.Widget, and returns a reference to it.
func (s *schemas) defineCustom(gvk schema.GroupVersionKind, content spec.Schema) spec.Schema {
	parts := strings.Split(gvk.Group, ".")
	slices.Reverse(parts)
	name := strings.Join(append(parts, gvk.Version, gvk.Kind), ".")
	content.AddExtension(extensionGVK, []any{gvkValue(gvk)})
	if _, taken := s.definitions[name]; !taken {
		s.definitions[name] = content
	}
	return *spec.RefSchema(definitionPrefix + name)
}

func (s *schemas) customObject(v *apiextensionsv1.CustomResourceValidation, to dialect) (spec.Schema, error) {
	if v == nil || v.OpenAPIV3Schema == nil {
		return typed("object", ""), nil
	}
	var internal apiextensions.JSONSchemaProps
	if err := apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(v.OpenAPIV3Schema, &internal, nil); err != nil {
		return spec.Schema{}, err
	}
	root, err := structural.NewStructural(&internal)
	if err != nil {
		return spec.Schema{}, err
	}
	root = root.Unfold()
	if to == dialectV2 {
		if root.XPreserveUnknownFields { // kubectl rejects unknown fields as soon as a schema has properties
			return typed("object", ""), nil
		}
		root = structuralv2.ToStructuralOpenAPIV2(root)
		dropDefaults := structural.Visitor{Structural: func(s *structural.Structural) bool { // some defaults make kubectl fail
			s.Default = structural.JSON{}
			return true
		}}
		dropDefaults.Visit(root)
	}
	out := root.ToKubeOpenAPI()
	s.completeEmbedded(out, to)
	s.fields(reflect.TypeFor[metav1.PartialObjectMetadata](), out)
	return *out, nil
}

// completeEmbedded gives each embedded resource the fields apiVersion, kind and metadata.
func (s *schemas) completeEmbedded(in *spec.Schema, to dialect) {
	for name, property := range in.Properties {
		s.completeEmbedded(&property, to)
		in.Properties[name] = property
	}
	if in.Items != nil && in.Items.Schema != nil {
		s.completeEmbedded(in.Items.Schema, to)
	}
	if in.AdditionalProperties != nil && in.AdditionalProperties.Schema != nil {
		s.completeEmbedded(in.AdditionalProperties.Schema, to)
	}
	embedded, _ := in.Extensions.GetBool("x-kubernetes-embedded-resource")
	untyped := to == dialectV2 && len(in.Type) == 0 // version 2 leaves open and nullable objects without a type
	if !embedded || untyped {
		return
	}
	s.fields(reflect.TypeFor[metav1.PartialObjectMetadata](), in)
	for _, name := range []string{"kind", "apiVersion"} {
		if !slices.Contains(in.Required, name) {
			in.Required = append(slices.Clip(in.Required), name)
		}
	}
}

func (s *schemas) customList(names *apiextensionsv1.CustomResourceDefinitionNames, item spec.Schema) spec.Schema {
	list := typed("object", "")
	list.Description = names.ListKind + " is a list of " + names.Kind
	list.Required = []string{"items"}
	s.fields(reflect.TypeFor[metav1.TypeMeta](), &list)
	metadata := s.of(reflect.TypeFor[metav1.ListMeta]())
	metadata.Description = metav1.List{}.SwaggerDoc()["metadata"]
	list.SetProperty("metadata", metadata)
	list.SetProperty("items", *spec.ArrayProperty(&item).WithDescription("List of " + names.Plural + "."))
	return list
}

// forCustom returns the action without protobuf and strategic merge, which custom resources lack.
func (a action) forCustom() action {
	builtinOnly := func(t string) bool { return strings.Contains(t, "protobuf") || strings.Contains(t, "strategic") }
	a.consumes = slices.DeleteFunc(slices.Clone(a.consumes), builtinOnly)
	a.produces = slices.DeleteFunc(slices.Clone(a.produces), builtinOnly)
	return a
}
