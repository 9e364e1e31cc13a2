package diff

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"

	"github.com/holt-project/holt/internal/holtapi"
)

const (
	// Beyond these bounds a map or list counts as one field, because each of its fields would repeat the path.
	MaxPath   = 256
	maxFields = 1000
)

// Fields compares two versions of an object in JSON, without the fields that every write changes. secret hides all values.
func Fields(before, after []byte, secret bool) ([]holtapi.ChangedField, error) {
	var from, to map[string]any
	if err := json.Unmarshal(before, &from); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(after, &to); err != nil {
		return nil, err
	}
	for _, o := range []map[string]any{from, to} {
		for _, name := range []string{"resourceVersion", "generation", "managedFields"} {
			unstructured.RemoveNestedField(o, "metadata", name)
		}
		unstructured.RemoveNestedField(o, "metadata", "annotations", corev1.LastAppliedConfigAnnotation)
		// NestedMap fails only if the annotations are not a map, and they are then dropped like empty ones.
		if left, _, _ := unstructured.NestedMap(o, "metadata", "annotations"); len(left) == 0 {
			unstructured.RemoveNestedField(o, "metadata", "annotations")
		}
	}
	fields := compare(nil, "", from, to)
	if secret { // annotations too, because tools keep copies of the data in them
		for i, f := range fields {
			fields[i] = f.WithoutValues()
		}
	}
	return fields, nil
}

// compare appends the differences below path.
func compare(fields []holtapi.ChangedField, path string, from, to any) []holtapi.ChangedField {
	if reflect.DeepEqual(from, to) {
		return fields
	}
	old, oldOK := children(from)
	next, nextOK := children(to)
	found := len(fields)
	withinBounds := len(path) < MaxPath && found+len(old)+len(next) < maxFields
	if oldOK && nextOK && (path == "" || withinBounds) {
		steps := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(next))
		slices.Sort(steps)
		for _, step := range slices.Compact(steps) {
			fields = compare(fields, path+step, old[step], next[step])
		}
	}
	if len(fields) > found {
		return fields
	}
	return append(fields, holtapi.ChangedField{Path: strings.TrimPrefix(path, "."), From: from, To: to})
}

// children returns the parts of a map, or of a list whose items have distinct names, by their step in a path.
func children(v any) (map[string]any, bool) {
	parts := map[string]any{}
	switch v := v.(type) {
	case nil:
	case map[string]any:
		for key, value := range v {
			if strings.ContainsAny(key, ".[ \n") {
				parts[fmt.Sprintf("[%q]", key)] = value
			} else {
				parts["."+key] = value
			}
		}
	case []any:
		for _, item := range v {
			object, _ := item.(map[string]any)
			if name, ok := object["name"].(string); ok {
				parts["["+name+"]"] = item
			}
		}
		return parts, len(parts) == len(v)
	default:
		return nil, false
	}
	return parts, true
}
