package managedfields

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/utils/ptr"
	smd "sigs.k8s.io/structured-merge-diff/v6/schema"
	"sigs.k8s.io/structured-merge-diff/v6/typed"
)

// Names of types in the embedded schema. A deduced value merges maps by key, and replaces lists.
const (
	metaPackage = "io.k8s.apimachinery.pkg.apis.meta.v1."
	deduced     = "__untyped_deduced_"
	opaque      = "__untyped_atomic_"
)

func named(name string) smd.TypeRef { return smd.TypeRef{NamedType: &name} }

// resourceType returns the type of a resource with a structural schema.
func (t types) resourceType(s *structural.Structural) typed.ParseableType {
	const root = "resource" // it has a name because the library compares unnamed types field by field
	resource := *s
	resource.XEmbeddedResource = true
	defs := []smd.TypeDef{{Name: root, Atom: typeOf(&resource, false).Inlined}}
	for _, def := range t[corev1.SchemeGroupVersion.WithKind("Pod").String()].Schema.Types {
		if strings.HasPrefix(def.Name, metaPackage) || def.Name == deduced || def.Name == opaque {
			defs = append(defs, def)
		}
	}
	return typed.ParseableType{Schema: &smd.Schema{Types: defs}, TypeRef: named(root)}
}

var scalars = map[string]*smd.Scalar{
	"integer": ptr.To(smd.Numeric), "number": ptr.To(smd.Numeric), "boolean": ptr.To(smd.Boolean), "string": ptr.To(smd.String),
	"": ptr.To(smd.Untyped),
}

// typeOf converts one node. open says that an ancestor preserves unknown fields. A node without a type may hold anything.
func typeOf(s *structural.Structural, open bool) smd.TypeRef {
	open = open || s.XPreserveUnknownFields
	atom := smd.Atom{Scalar: scalars[s.Type]}
	if s.Type == "object" || s.Type == "" {
		atom.Map = mapOf(s, open)
	}
	if s.Type == "array" || s.Type == "" {
		atom.List = &smd.List{ElementType: named(opaque), ElementRelationship: smd.Atomic, Keys: s.XListMapKeys}
		if s.Items != nil {
			atom.List.ElementType = typeOf(s.Items, open)
		}
		if ptr.Deref(s.XListType, "atomic") != "atomic" {
			atom.List.ElementRelationship = smd.Associative
		}
	}
	return smd.TypeRef{Inlined: atom, Nullable: s.Nullable}
}

func mapOf(s *structural.Structural, open bool) *smd.Map {
	m := &smd.Map{}
	if ptr.Deref(s.XMapType, "") == "atomic" {
		m.ElementRelationship = smd.Atomic
	}
	if s.XEmbeddedResource {
		text := smd.TypeRef{Inlined: smd.Atom{Scalar: scalars["string"]}}
		m.Fields = []smd.StructField{{Name: "apiVersion", Type: text}, {Name: "kind", Type: text}, {Name: "metadata", Type: named(metaPackage + "ObjectMeta")}}
	}
	for name, child := range s.Properties {
		if !s.XEmbeddedResource || name != "apiVersion" && name != "kind" && name != "metadata" {
			m.Fields = append(m.Fields, smd.StructField{Name: name, Type: typeOf(&child, open), Default: child.Default.Object})
		}
	}
	switch more := s.AdditionalProperties; {
	case more != nil && more.Structural != nil:
		m.ElementType = typeOf(more.Structural, open)
	case more != nil && more.Bool, more == nil && (open || len(m.Fields) == 0):
		m.ElementType = named(deduced)
	}
	return m
}

// addDefinition adds the type of CustomResourceDefinitions, which client-go's schema lacks.
func (t types) addDefinition() {
	object := func(names ...string) structural.Structural {
		s := structural.Structural{Generic: structural.Generic{Type: "object"}, Properties: map[string]structural.Structural{}}
		for _, name := range names {
			s.Properties[name] = structural.Structural{}
		}
		return s
	}
	root := object()
	spec := object("group", "scope", "versions", "preserveUnknownFields")
	spec.Properties["names"] = object("plural", "singular", "shortNames", "kind", "listKind", "categories")
	spec.Properties["conversion"] = object("strategy", "webhook")
	status := object("acceptedNames", "storedVersions", "observedGeneration")
	status.Properties["conditions"] = structural.Structural{Generic: structural.Generic{Type: "array"}, Items: ptr.To(object()),
		Extensions: structural.Extensions{XListType: ptr.To("map"), XListMapKeys: []string{"type"}}}
	root.Properties["spec"] = spec
	root.Properties["status"] = status
	t[apiextensionsv1.SchemeGroupVersion.WithKind("CustomResourceDefinition").String()] = t.resourceType(&root)
}
