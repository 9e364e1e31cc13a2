package openapi

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/kube-openapi/pkg/openapiconv"
	"k8s.io/kube-openapi/pkg/spec3"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"github.com/holt-project/holt/server/kinds"
)

// types maps each Go type of the registry to the kinds that it represents on the wire.
func types(reg *kinds.Registry) (map[reflect.Type][]schema.GroupVersionKind, error) {
	all := map[reflect.Type][]schema.GroupVersionKind{
		reflect.TypeFor[metav1.Status](): {{Version: "v1", Kind: "Status"}},
	}
	add := func(object any, gvk schema.GroupVersionKind) error {
		t, err := structOf(object)
		if err == nil && !slices.Contains(all[t], gvk) {
			all[t] = append(all[t], gvk)
		}
		return err
	}
	for _, k := range reg.Served() {
		if err := add(k.New(), k.GVK); err != nil {
			return nil, err
		}
		list := k.GVK
		if k.NewList != nil {
			list.Kind += "List"
			if err := add(k.NewList(), list); err != nil {
				return nil, err
			}
		}
		if err := add(metav1.DeleteOptions{}, k.GVK.GroupVersion().WithKind("DeleteOptions")); err != nil {
			return nil, err
		}
		for name, sub := range k.Subresources {
			if sub.New == nil {
				return nil, fmt.Errorf("openapi: subresource %s of %s has no type", name, k.GVK.Kind)
			}
			if err := add(sub.New(), sub.GVK); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// group is what is served under one group and version.
type group struct {
	gv    schema.GroupVersion
	kinds []*kinds.Kind
}

// pathOf returns a group version's URL path, without the leading slash: "api/v1", "apis/apps/v1".
func pathOf(gv schema.GroupVersion) string {
	if gv.Group == "" {
		return "api/" + gv.Version
	}
	return "apis/" + gv.String()
}

func groups(reg *kinds.Registry) []group {
	var all []group
	for _, k := range reg.Served() {
		gv := k.GVK.GroupVersion()
		i := slices.IndexFunc(all, func(g group) bool { return g.gv == gv })
		if i < 0 {
			i = len(all)
			all = append(all, group{gv: gv})
		}
		all[i].kinds = append(all[i].kinds, k)
	}
	return all
}

// described is one group in OpenAPI v2 form. The v3 document is converted from it.
type described struct {
	schemas *schemas
	paths   map[string]spec.PathItem
}

func newDescribed(gvks map[reflect.Type][]schema.GroupVersionKind) *described {
	return &described{schemas: newSchemas(gvks), paths: map[string]spec.PathItem{}}
}

func describeGroup(g group, gvks map[reflect.Type][]schema.GroupVersionKind) (*described, error) {
	d := newDescribed(gvks)
	for _, k := range g.kinds {
		if err := d.kind(k); err != nil {
			return nil, err
		}
	}
	return d, nil
}

func (d *described) kind(k *kinds.Kind) error {
	object, err := structOf(k.New())
	if err != nil {
		return err
	}
	list := object // a review has no list
	if k.NewList != nil {
		if list, err = structOf(k.NewList()); err != nil {
			return err
		}
	}
	item, one := d.resource(k, endpoint{object: d.schemas.of(object)}, d.schemas.of(list))
	return d.subresources(item, k, one)
}

// resource adds the paths of a kind, whose schema is one.object. It returns the path and the endpoint of a single object.
func (d *described) resource(k *kinds.Kind, one endpoint, list spec.Schema) (string, endpoint) {
	one.gv = k.GVK.GroupVersion()
	one.gvk = k.GVK
	one.answer = one.object
	one.suffix = k.GVK.Kind
	top := "/" + pathOf(one.gv)
	collection := top + "/" + k.Resource
	if k.Namespaced {
		if !k.ReviewOnly {
			everywhere := one
			everywhere.answer = list
			everywhere.suffix = k.GVK.Kind + "ForAllNamespaces"
			d.add(collection, k, map[string]endpoint{"list": everywhere})
		}
		collection = top + "/namespaces/{namespace}/" + k.Resource
		one.suffix = "Namespaced" + k.GVK.Kind
	}
	many := one
	removed := one
	removedAll := one
	many.answer = list
	removed.answer = d.schemas.of(reflect.TypeFor[metav1.Status]())
	removedAll.answer = removed.answer
	removedAll.suffix = "Collection" + one.suffix
	all := map[string]endpoint{
		"list":             many,
		"create":           one,
		"deletecollection": removedAll,
		"get":              one,
		"update":           one,
		"patch":            one,
		"delete":           removed,
	}
	onCollection := map[string]endpoint{}
	onItem := map[string]endpoint{}
	for _, verb := range k.Verbs() {
		switch verb {
		case "list", "create", "deletecollection":
			onCollection[verb] = all[verb]
		case "get", "update", "patch", "delete":
			onItem[verb] = all[verb]
		}
	}
	item := collection + "/{name}"
	d.add(collection, k, onCollection)
	if len(onItem) > 0 {
		d.add(item, k, onItem)
	}
	return item, one
}

func (d *described) subresources(item string, k *kinds.Kind, of endpoint) error {
	for _, name := range slices.Sorted(maps.Keys(k.Subresources)) {
		sub := k.Subresources[name]
		object, err := structOf(sub.New())
		if err != nil {
			return err
		}
		e := of
		e.gvk = sub.GVK
		e.suffix = of.suffix + title(name)
		e.stream = sub.Streams()
		if !e.stream {
			e.object = d.schemas.of(object)
			e.answer = e.object
		}
		e.connect = e.stream && sub.GVK != k.GVK
		if sub.Options != nil {
			options, err := structOf(sub.Options())
			if err != nil {
				return err
			}
			e.options = reflect.Zero(options).Interface()
		}
		endpoints := map[string]endpoint{}
		for _, verb := range sub.Verbs() {
			endpoints[verb] = e
		}
		d.add(item+"/"+name, k, endpoints)
	}
	return nil
}

func (d *described) add(path string, k *kinds.Kind, endpoints map[string]endpoint) {
	item := spec.PathItem{}
	item.Parameters = pathParameters(path, k.GVK.Kind)
	for verb, e := range endpoints {
		a := actions[verb]
		op := d.schemas.operation(a, e)
		switch a.method {
		case http.MethodGet:
			item.Get = op
		case http.MethodPost:
			item.Post = op
		case http.MethodPut:
			item.Put = op
		case http.MethodPatch:
			item.Patch = op
		case http.MethodDelete:
			item.Delete = op
		}
	}
	d.paths[path] = item
}

// merged combines groups into one OpenAPI v2 document.
func merged(all ...*described) *spec.Swagger {
	doc := &spec.Swagger{SwaggerProps: spec.SwaggerProps{
		Swagger:     "2.0",
		Info:        &spec.Info{InfoProps: spec.InfoProps{Title: "Kubernetes", Version: "v1.37.0"}},
		Paths:       &spec.Paths{Paths: map[string]spec.PathItem{}},
		Definitions: spec.Definitions{},
	}}
	for _, d := range all {
		maps.Copy(doc.Paths.Paths, d.paths)
		maps.Copy(doc.Definitions, d.schemas.definitions)
	}
	return doc
}

// document3 builds the OpenAPI v3 document of one group.
func document3(d *described) *spec3.OpenAPI {
	doc := openapiconv.ConvertV2ToV3(merged(d))
	for name, typeNames := range d.schemas.oneOf {
		s := doc.Components.Schemas[name]
		s.Type = nil
		for _, kind := range typeNames {
			s.OneOf = append(s.OneOf, typed(kind, ""))
		}
	}
	for name, defaults := range d.schemas.defaults {
		properties := doc.Components.Schemas[name].Properties
		for field, value := range defaults {
			property := properties[field]
			property.Default = value
			properties[field] = property
		}
	}
	return doc
}
