package kinds

import (
	"bytes"
	"maps"
	"reflect"

	"github.com/holt-project/holt/fsm"
)

// Share replaces each part of v that equals the same part of like with like's part. So the revisions of an object, and the
// pods of a workload, hold their common parts once. Both objects have one type, and neither may be changed afterwards.
func Share(v, like fsm.Value) {
	if _, ok := v.(*definition); !ok { // sharing a CRD's frame would keep like's whole encoding alive
		shareValue(reflect.ValueOf(v).Elem(), reflect.ValueOf(like).Elem())
	}
}

// shareValue reports whether v and like are equal in every detail.
func shareValue(v, like reflect.Value) (equal bool) {
	switch v.Kind() {
	case reflect.Struct:
		equal = true
		for i := range v.NumField() {
			// Keep going after a difference, because later fields may still be shared.
			if !shareValue(v.Field(i), like.Field(i)) {
				equal = false
			}
		}
		return equal
	case reflect.String:
		if v.Len() == 0 {
			return like.Len() == 0
		}
		equal = v.String() == like.String()
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		if v.IsNil() || like.IsNil() {
			return v.IsNil() && like.IsNil()
		}
		equal = shareReferenced(v, like)
	default:
		return v.Equal(like)
	}
	if equal && v.CanSet() {
		v.Set(like)
	}
	return equal
}

// shareReferenced is shareValue for the content of two references that are not nil.
func shareReferenced(v, like reflect.Value) bool {
	switch kind := v.Kind(); {
	case !v.CanSet(): // a private field, such as the location of a time
		return kind == reflect.Pointer && v.Equal(like)
	case kind == reflect.Pointer:
		return shareValue(v.Elem(), like.Elem())
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return bytes.Equal(v.Bytes(), like.Bytes())
	case kind == reflect.Slice:
		equal := v.Len() == like.Len()
		for i := range min(v.Len(), like.Len()) {
			if !shareValue(v.Index(i), like.Index(i)) {
				equal = false
			}
		}
		return equal
	}
	if texts, ok := v.Interface().(map[string]string); ok {
		other, _ := like.Interface().(map[string]string)
		return maps.Equal(texts, other)
	}
	return reflect.DeepEqual(v.Interface(), like.Interface())
}
