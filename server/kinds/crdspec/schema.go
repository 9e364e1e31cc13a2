package crdspec

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// Limits on one CRD, summed over its distinct schemas. They bound the time and memory that validation takes.
const (
	maxFields = 50_000
	maxRules  = 2_000
)

// Props is a schema in the form that Kubernetes' libraries take.
type Props = apiextensions.JSONSchemaProps

// Convert returns a copy of a schema as Props.
func Convert(s *apiextensionsv1.JSONSchemaProps) (*Props, error) {
	out := &Props{}
	return out, apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(s, out, nil)
}

// schemaChecker checks the schemas of one CRD.
type schemaChecker struct {
	*report
	fields, rules int
	// instructions is the total size of all patterns. steps is the cost of matching all defaults against them.
	instructions, steps int
	sizes               patternSizes
}

// position says where in a schema a node is.
type position struct {
	path *field.Path
	root bool
	// inMeta is set inside apiVersion, kind and metadata of a resource.
	inMeta bool
	// noDefault is the reason why the node may have no default, or "".
	noDefault string
}

func (p position) at(path *field.Path) position {
	p.path = path
	p.root = false
	return p
}

// root returns the structural form of a schema, or nil. The costly checks run only if the cheap ones pass. Errors are
// collected in c.errs. If only the rules or the defaults are invalid, it still returns the schema.
func (c *schemaChecker) root(sent *apiextensionsv1.JSONSchemaProps, path *field.Path) *structural.Structural {
	before := len(c.errs)
	props, err := Convert(sent)
	if err != nil {
		c.invalid(path, "", err.Error())
		return nil
	}
	if props.Nullable {
		c.add(field.Forbidden(path.Child("nullable"), "nullable cannot be true at the root"))
	}
	c.sizes = patternSizes{}
	c.node(props, position{path: path, root: true})
	c.limits(path)
	if len(c.errs) > before {
		return nil
	}
	s, err := structural.NewStructural(props)
	if err != nil {
		c.invalid(path, "", err.Error())
		return nil
	}
	c.add(structural.ValidateStructural(path, s)...)
	if len(c.errs) > before {
		return nil
	}
	if c.rules > 0 {
		checkRules(c.report, s, path)
	}
	if len(c.errs) == before {
		errs, err := defaulting.ValidateDefaults(context.Background(), path, s, true, true)
		c.add(errs...)
		if err != nil {
			c.invalid(path, "", err.Error())
		}
	}
	return s
}

func (c *schemaChecker) limits(path *field.Path) {
	limit := func(have, most int, what string) {
		if have > most {
			c.add(field.Forbidden(path, fmt.Sprintf("the CRD has more than %d %s; simplify it", most, what)))
		}
	}
	limit(c.fields, maxFields, "fields")
	limit(c.rules, maxRules, "validation rules")
	limit(c.instructions, maxInstructions, "instructions in its compiled patterns")
	limit(c.steps, maxSteps, "steps of matching defaults against patterns")
}

func (c *schemaChecker) node(s *Props, p position) {
	if s == nil {
		return
	}
	c.fields++
	if c.fields > maxFields {
		return
	}
	c.rules += len(s.XValidations)
	c.instructions += c.sizes.of(s.Pattern)
	if s.Default != nil {
		c.steps += newPatterns(s, c.sizes).steps(*s.Default)
	}
	c.keywords(s, p)
	c.topology(s, p.path)
	var child Props
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		at := p.at(p.path.Child("properties").Key(name))
		if (p.root || s.XEmbeddedResource) && (name == "metadata" || name == "kind" || name == "apiVersion") {
			at.inMeta = true
			if p.root {
				at.noDefault = "in top-level " + name
			}
		}
		child = s.Properties[name]
		c.node(&child, at)
	}
	if s.AdditionalProperties != nil {
		at := p.at(p.path.Child("additionalProperties"))
		if p.inMeta {
			at.noDefault = "inside additionalProperties applying to object metadata"
		}
		c.node(s.AdditionalProperties.Schema, at)
	}
	if s.Items != nil {
		c.node(s.Items.Schema, p.at(p.path.Child("items")))
	}
	if s.Not != nil {
		c.node(s.Not, p.at(p.path.Child("not")))
	}
	each := func(keyword string, branches []Props) {
		for i := range branches {
			c.node(&branches[i], p.at(p.path.Child(keyword).Index(i)))
		}
	}
	each("allOf", s.AllOf)
	each("anyOf", s.AnyOf)
	each("oneOf", s.OneOf)
}

// keywords rejects the parts of JSON Schema that Kubernetes does not support.
func (c *schemaChecker) keywords(s *Props, p position) {
	forbid := func(used bool, keyword, reason string) {
		if used {
			c.add(field.Forbidden(p.path.Child(keyword), cmp.Or(reason, keyword+" is not supported")))
		}
	}
	c.oneOf(p.path.Child("type"), s.Type, "array", "boolean", "integer", "number", "object", "string")
	forbid(s.ID != "", "id", "")
	forbid(s.Ref != nil, "$ref", "")
	forbid(s.AdditionalItems != nil, "additionalItems", "")
	forbid(len(s.PatternProperties) > 0, "patternProperties", "")
	forbid(len(s.Definitions) > 0, "definitions", "")
	forbid(s.Dependencies != nil, "dependencies", "")
	forbid(s.Type == "null", "type", "type cannot be set to null, use nullable as an alternative")
	forbid(s.Default != nil && p.noDefault != "", "default", "must not be set "+p.noDefault)
	forbid(s.Items != nil && len(s.Items.JSONSchemas) > 0, "items", "items must be a schema object and not an array")
	forbid(s.XEmbeddedResource && p.inMeta, "x-kubernetes-embedded-resource", "must not be used inside of resource meta")
	forbid(s.UniqueItems, "uniqueItems", "uniqueItems cannot be set to true since the runtime complexity becomes quadratic")
	more := s.AdditionalProperties
	forbid(more != nil && len(s.Properties) > 0 && (!more.Allows || more.Schema != nil), "additionalProperties",
		"additionalProperties and properties are mutual exclusive")
	if !ptr.Deref(s.XPreserveUnknownFields, true) {
		c.invalid(p.path.Child("x-kubernetes-preserve-unknown-fields"), false, "must be true or undefined")
	}
}

const (
	mapType  = "x-kubernetes-map-type"
	listType = "x-kubernetes-list-type"
	listKeys = "x-kubernetes-list-map-keys"
)

// topology checks the extensions that tell server-side apply how to merge.
func (c *schemaChecker) topology(s *Props, path *field.Path) {
	extension := func(name string, value *string, of string, allowed ...string) {
		if value != nil && s.Type != of {
			c.invalid(path.Child("type"), s.Type, "must be "+of+" if "+name+" is specified")
		}
		if value != nil && !slices.Contains(allowed, *value) {
			c.add(field.NotSupported(path.Child(name), *value, allowed))
		}
	}
	extension(mapType, s.XMapType, "object", "atomic", "granular")
	extension(listType, s.XListType, "array", "atomic", "set", "map")
	list := ptr.Deref(s.XListType, "")
	if len(s.XListMapKeys) > 0 && list != "map" {
		c.invalid(path.Child(listType), list, "must be map if "+listKeys+" is non-empty")
	}
	if list != "set" && list != "map" {
		return
	}
	if s.Items == nil || s.Items.Schema == nil { // the structural check reports an array without items
		return
	}
	item := s.Items.Schema
	at := path.Child("items")
	if item.Nullable {
		c.add(field.Forbidden(at.Child("nullable"), "cannot be nullable when "+listType+" is "+list))
	}
	const mustBeAtomic = "must be atomic as item of a list with " + listType + "=set"
	switch {
	case list == "map" && item.Type != "object":
		c.invalid(at.Child("type"), item.Type, "must be object if parent array's "+listType+" is map")
	case list == "map":
		c.keys(s.XListMapKeys, item, path)
	case item.Type == "array" && ptr.Deref(item.XListType, "atomic") != "atomic":
		c.invalid(at.Child(listType), item.XListType, mustBeAtomic)
	case item.Type == "object" && ptr.Deref(item.XMapType, "") != "atomic":
		c.invalid(at.Child(mapType), item.XMapType, mustBeAtomic)
	}
}

func (c *schemaChecker) keys(keys []string, item *Props, path *field.Path) {
	if len(keys) == 0 {
		c.add(field.Required(path.Child(listKeys), "must not be empty if "+listType+" is map"))
	}
	if hasDuplicates(keys) {
		c.invalid(path.Child(listKeys), keys, "must not contain duplicate entries")
		return
	}
	for _, name := range keys {
		at := path.Child("items", "properties").Key(name)
		switch key, ok := item.Properties[name]; {
		case !ok:
			c.invalid(path.Child(listKeys), name, "entries must all be names of item properties")
		case key.Type == "array" || key.Type == "object":
			c.invalid(at.Child("type"), key.Type, "must be a scalar type if parent array's "+listType+" is map")
		case key.Nullable:
			c.add(field.Forbidden(at.Child("nullable"), "this property is in "+listKeys+", so it cannot be nullable"))
		case key.Default == nil && !slices.Contains(item.Required, name):
			c.add(field.Required(at.Child("default"), "this property is in "+listKeys+", so it must have a default or be a required property"))
		}
	}
}
