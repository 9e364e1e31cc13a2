package managedfields

import (
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/structured-merge-diff/v6/schema"
	"sigs.k8s.io/structured-merge-diff/v6/typed"

	"github.com/holt-project/holt/server/kinds"
)

// Merge returns the content of live with the apply configuration of a mutating policy merged in. live is an object of k,
// or the body of a subresource. No manager gets the fields. Atomic values are rejected, because merging would drop their
// content. A panic in the library is returned as an error.
func (t *Tracker) Merge(k *kinds.Kind, live runtime.Object, configuration map[string]any) (content any, err error) {
	converter, err := t.TypeConverter(k)
	if err != nil {
		return nil, err
	}
	applied := &unstructured.Unstructured{Object: configuration}
	applied.SetGroupVersionKind(live.GetObjectKind().GroupVersionKind())
	err = guarded(func() error {
		patch, err := converter.ObjectToTyped(applied)
		if err != nil {
			return err
		}
		if path, found := findAtomic(patch.Schema(), patch.TypeRef(), configuration); found {
			return fmt.Errorf("may not mutate atomic arrays, maps or structs: %s; use a JSON patch", path)
		}
		merged, err := converter.ObjectToTyped(live, typed.AllowDuplicates)
		if err != nil {
			return err
		}
		merged, err = merged.Merge(patch)
		if err != nil {
			return err
		}
		content = merged.AsValue().Unstructured()
		return nil
	})
	return content, err
}

func findAtomic(s *schema.Schema, ref schema.TypeRef, value any) (path string, found bool) {
	atom, _ := s.Resolve(ref)
	if fields, ok := value.(map[string]any); ok && atom.Map != nil {
		if atom.Map.ElementRelationship == schema.Atomic {
			return "", true
		}
		for name, child := range fields {
			if f, declared := atom.Map.FindField(name); declared {
				if path, found := findAtomic(s, f.Type, child); found {
					return "." + name + path, true
				}
			}
		}
	}
	if items, ok := value.([]any); ok && atom.List != nil {
		if atom.List.ElementRelationship == schema.Atomic {
			return "", true
		}
		for i, item := range items {
			if path, found := findAtomic(s, atom.List.ElementType, item); found {
				return fmt.Sprintf("[%d]%s", i, path), true
			}
		}
	}
	return "", false
}
