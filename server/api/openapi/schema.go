package openapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/kube-openapi/pkg/validation/spec"
)

const (
	definitionPrefix = "#/definitions/"
	extensionGVK     = "x-kubernetes-group-version-kind"
	extensionAction  = "x-kubernetes-action"
)

// schemas collects the definitions of Go types, in the form of version 2.
type schemas struct {
	definitions spec.Definitions
	// gvks are the types on the wire that a Go type stands for.
	gvks map[reflect.Type][]schema.GroupVersionKind
	// oneOf are the definitions that have, in version 3, several primitive types in place of one.
	oneOf map[string][]string
	// defaults are kept apart from their definitions, because they appear only in version 3.
	defaults map[string]fieldDefaults
}

// fieldDefaults holds default values by the JSON name of their field.
type fieldDefaults map[string]json.RawMessage

func newSchemas(gvks map[reflect.Type][]schema.GroupVersionKind) *schemas {
	return &schemas{definitions: spec.Definitions{}, gvks: gvks, oneOf: map[string][]string{}, defaults: map[string]fieldDefaults{}}
}

// of returns the schema of a type: a reference for a struct, which is then defined too.
func (s *schemas) of(t reflect.Type) spec.Schema {
	switch t.Kind() {
	case reflect.Pointer:
		return s.of(t.Elem())
	case reflect.Struct:
		return s.reference(t)
	case reflect.Map:
		value := s.of(t.Elem())
		return *spec.MapProperty(&value)
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return typed("string", "byte")
		}
		item := s.of(t.Elem())
		return *spec.ArrayProperty(&item)
	case reflect.Interface:
		return typed("object", "")
	}
	leaf := primitive(t.Kind())
	leaf.Enum = allMarkers()[modelName(t)].Enum
	return leaf
}

func primitive(kind reflect.Kind) spec.Schema {
	switch kind {
	case reflect.Bool:
		return typed("boolean", "")
	case reflect.Int64, reflect.Uint64, reflect.Uint32:
		return typed("integer", "int64")
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint, reflect.Uint8, reflect.Uint16:
		return typed("integer", "int32")
	case reflect.Float32, reflect.Float64:
		return typed("number", "double")
	}
	return typed("string", "")
}

func typed(name, format string) spec.Schema {
	return spec.Schema{SchemaProps: spec.SchemaProps{Type: spec.StringOrArray{name}, Format: format}}
}

func (s *schemas) reference(t reflect.Type) spec.Schema {
	name := modelName(t)
	if _, known := s.definitions[name]; !known {
		// Reserve the name before following the fields, because types can refer to themselves.
		s.definitions[name] = spec.Schema{}
		s.definitions[name] = s.define(t, name)
	}
	return *spec.RefSchema(definitionPrefix + name)
}

// modelName returns the type's OpenAPIModelName. If the type has none, it derives a name of the same form from the package
// path, such as io.k8s.api.core.v1.Pod.
func modelName(t reflect.Type) string {
	if named, ok := reflect.Zero(t).Interface().(interface{ OpenAPIModelName() string }); ok {
		return named.OpenAPIModelName()
	}
	host, path, _ := strings.Cut(t.PkgPath(), "/")
	parts := strings.Split(host, ".")
	slices.Reverse(parts)
	return strings.Join(append(append(parts, strings.Split(path, "/")...), t.Name()), ".")
}

// selfDescribing is a type that declares its own schema, such as a Quantity or a Time.
type selfDescribing interface {
	OpenAPISchemaType() []string
	OpenAPISchemaFormat() string
}

func (s *schemas) define(t reflect.Type, name string) spec.Schema {
	var defined spec.Schema
	if custom, ok := reflect.Zero(t).Interface().(selfDescribing); ok {
		defined.Type = custom.OpenAPISchemaType()
		defined.Format = custom.OpenAPISchemaFormat()
		if several, ok := custom.(interface{ OpenAPIV3OneOfTypes() []string }); ok {
			s.oneOf[name] = several.OpenAPIV3OneOfTypes()
		}
		if defined.Format == "int-or-string" {
			defined.AddExtension("x-kubernetes-int-or-string", true)
		}
	} else {
		defined = typed("object", "")
		s.defaults[name] = s.fields(t, &defined)
		slices.Sort(defined.Required)
		allMarkers()[name].addTopology(&defined)
	}
	defined.Description = describe(t)[""]
	if gvks := s.gvks[t]; len(gvks) > 0 {
		values := make([]any, len(gvks))
		for i, gvk := range gvks {
			values[i] = gvkValue(gvk)
		}
		defined.AddExtension(extensionGVK, values)
	}
	return defined
}

func gvkValue(gvk schema.GroupVersionKind) map[string]any {
	return map[string]any{"group": gvk.Group, "version": gvk.Version, "kind": gvk.Kind}
}

// describe returns the documentation of a type's fields by their JSON names. The empty name has the type's own
// documentation.
func describe(t reflect.Type) map[string]string {
	if documented, ok := reflect.Zero(t).Interface().(interface{ SwaggerDoc() map[string]string }); ok {
		return documented.SwaggerDoc()
	}
	return descriptions[t.Name()]
}

// fields adds the fields of a struct to a schema, and returns their defaults. Embedded structs without a JSON name are
// flattened.
func (s *schemas) fields(t reflect.Type, into *spec.Schema) fieldDefaults {
	defaults := fieldDefaults{}
	doc := describe(t)
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || !f.IsExported() {
			continue
		}
		if name == "" && f.Anonymous {
			maps.Copy(defaults, s.fields(dereference(f.Type), into))
			continue
		}
		if name == "" {
			name = f.Name
		}
		property := s.of(f.Type)
		property.Description = doc[name]
		if strategy := f.Tag.Get("patchStrategy"); strategy != "" {
			property.AddExtension("x-kubernetes-patch-strategy", strategy)
		}
		if key := f.Tag.Get("patchMergeKey"); key != "" {
			property.AddExtension("x-kubernetes-patch-merge-key", key)
		}
		marked := allMarkers()[modelName(t)+"."+name]
		marked.addTopology(&property)
		if marked.Default != nil {
			defaults[name] = marked.Default
		}
		into.SetProperty(name, property)
		required := !strings.Contains(options, "omitempty")
		if marked.Required != nil {
			required = *marked.Required
		}
		if required {
			into.Required = append(into.Required, name)
		}
	}
	return defaults
}

func dereference(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// structOf returns the struct type behind an object of the API.
func structOf(object any) (reflect.Type, error) {
	t := reflect.TypeOf(object)
	if t == nil || dereference(t).Kind() != reflect.Struct {
		return nil, fmt.Errorf("openapi: %T is not a struct", object)
	}
	return dereference(t), nil
}
