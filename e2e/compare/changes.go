package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// change sets or removes one field.
type change struct {
	path []string
	// value is nil to remove the field.
	value any
	// odd says that the value is one that the seed picked. Only creates try it.
	odd bool
}

func (c change) String() string {
	if c.value == nil {
		return "without " + strings.Join(c.path, ".")
	}
	return fmt.Sprintf("%s = %.200s", strings.Join(c.path, "."), encode(c.value))
}

// apply returns the changed value, which shares its unchanged parts with v.
func (c change) apply(v any) any {
	if len(c.path) == 0 {
		return c.value
	}
	rest := change{path: c.path[1:], value: c.value}
	if list, ok := v.([]any); ok {
		i, _ := strconv.Atoi(c.path[0]) // the walker wrote the index
		list = slices.Clone(list)
		list[i] = rest.apply(list[i])
		if list[i] == nil {
			return slices.Delete(list, i, i+1)
		}
		return list
	}
	obj := maps.Clone(v.(object))
	obj[c.path[0]] = rest.apply(obj[c.path[0]])
	if obj[c.path[0]] == nil {
		delete(obj, c.path[0])
	}
	return obj
}

func encode(v any) string {
	data, _ := json.Marshal(v) // decoded JSON can be encoded
	return string(data)
}

// walker finds the changes for the examples of one kind.
type walker struct {
	picker
	kind string
	// seen has the fields that an earlier example has covered, with their surroundings.
	seen    map[string]bool
	changes []change
}

// templateShare is the part of a pod template's fields that each workload tries. Pod and PodTemplate try all fields.
const templateShare = 0.15

// changesOf returns the changes for an example, except those that an earlier example had in the same surroundings.
func (w *walker) changesOf(e example) []change {
	w.changes = nil
	w.inside(reflect.TypeOf(e.kind.New()).Elem(), e.object, place{})
	return w.changes
}

// place is a field of an example.
type place struct {
	path []string
	// name is the path without its indexes.
	name    string
	sampled bool
}

func (p place) child(key, name string) place {
	return place{append(slices.Clip(p.path), key), p.name + "." + name, p.sampled}
}

func (w *walker) add(at place, c change) {
	c.path = at.path
	if !at.sampled || w.random(w.kind+c.String()).Float64() < templateShare {
		w.changes = append(w.changes, c)
	}
}

func (w *walker) first(key string) bool {
	defer func() { w.seen[key] = true }()
	return !w.seen[key]
}

// present changes a field that the example has.
func (w *walker) present(t reflect.Type, v any, at place) {
	w.add(at, change{})
	if _, _, scalar := w.scalars(t, ""); !scalar {
		w.inside(t, v, at)
		return
	}
	for _, c := range w.fresh(t, at.name, 0) {
		if encode(c.value) != encode(v) {
			w.add(at, c)
		}
	}
}

func (w *walker) inside(t reflect.Type, v any, at place) {
	switch t.Kind() {
	case reflect.Slice:
		list := v.([]any)
		for i, item := range list {
			w.present(indirect(t.Elem()), item, at.child(strconv.Itoa(i), "[]"))
		}
		if len(list) > 0 {
			w.add(at, change{value: append(slices.Clip(list), list[0])})
		}
	case reflect.Map:
		obj := v.(object)
		keys := slices.Sorted(maps.Keys(obj))
		for _, key := range keys {
			w.present(indirect(t.Elem()), obj[key], at.child(key, key))
		}
		for _, c := range w.fresh(t.Key(), at.name, 0) {
			if key := c.value.(string); len(keys) > 0 && obj[key] == nil {
				w.add(at.child(key, key), change{value: obj[keys[0]], odd: c.odd})
			}
		}
	case reflect.Struct:
		at.sampled = at.sampled || t == reflect.TypeFor[corev1.PodSpec]() && !strings.HasPrefix(w.kind, "Pod")
		w.fields(t, v.(object), at)
	}
}

func (w *walker) fields(t reflect.Type, obj object, at place) {
	siblings := fmt.Sprint(slices.Sorted(maps.Keys(obj)), obj["type"], obj["operator"])
	for _, f := range fieldsOf(t) {
		here := at.child(f.name, f.name)
		_, _, scalar := w.scalars(f.t, "")
		switch v := obj[f.name]; {
		case t == reflect.TypeFor[metav1.ObjectMeta]() && !w.triesMetadata(f.name):
		case v != nil:
			if w.first(here.name + siblings + encode(v)) {
				w.present(f.t, v, here)
			}
		case scalar && w.first(here.name+siblings), !scalar && w.first(here.name):
			for _, c := range w.fresh(f.t, here.name, 1) {
				w.add(here, c)
			}
		}
	}
}

// triesMetadata tries the fields that all kinds treat alike for one kind only.
func (w *walker) triesMetadata(name string) bool {
	switch name {
	case "name", "generateName", "labels", "annotations":
		return true
	case "managedFields", "resourceVersion":
		return false
	}
	return w.kind == "ConfigMap"
}

// fresh returns values for a field that the example lacks. A struct is empty, or has one field, down to the depth.
func (w *walker) fresh(t reflect.Type, name string, depth int) (all []change) {
	wrap := func(inner []change, outer func(any) any) {
		for _, c := range inner {
			all = append(all, change{value: outer(c.value), odd: c.odd})
		}
	}
	if values, plain, ok := w.scalars(t, w.kind+name); ok {
		for i, v := range values {
			all = append(all, change{value: v, odd: i >= plain})
		}
		return all
	}
	switch t.Kind() {
	case reflect.Slice:
		wrap(w.fresh(indirect(t.Elem()), name, depth), func(v any) any { return []any{v} })
	case reflect.Map:
		values := w.fresh(indirect(t.Elem()), name, 0)
		wrap(values, func(v any) any { return object{"example.com/a": v} })
		if len(values) > 0 {
			wrap(w.fresh(t.Key(), name, 0), func(key any) any { return object{key.(string): values[0].value} })
		}
	case reflect.Struct:
		all = append(all, change{value: object{}})
		for _, f := range fieldsOf(t) {
			if depth > 0 && (t != reflect.TypeFor[metav1.ObjectMeta]() || w.triesMetadata(f.name)) {
				inner := slices.DeleteFunc(w.fresh(f.t, name+f.name, depth-1), func(c change) bool { return c.odd })
				wrap(inner, func(v any) any { return object{f.name: v} })
			}
		}
		for i := 1; i < len(all); i++ {
			all[i].odd = true
		}
	}
	return all
}

// lookup returns the value at a path that v has.
func lookup(v any, path []string) any {
	for _, key := range path {
		if list, ok := v.([]any); ok {
			i, _ := strconv.Atoi(key) // the walker wrote the index
			v = list[i]
		} else {
			v = v.(object)[key]
		}
	}
	return v
}
