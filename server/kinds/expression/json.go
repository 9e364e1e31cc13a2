package expression

import (
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"
	"k8s.io/apiserver/pkg/cel/mutation"
	"k8s.io/apiserver/pkg/cel/mutation/dynamic"

	"github.com/holt-project/holt/server/kinds/celguard"
)

// valueOverhead is what each value counts towards celguard.MaxResult, in bytes.
const valueOverhead = 32

// Unstructured returns the result of a mutation as maps, slices and scalars. The size is bounded, because a cheap
// expression can repeat a large input many times.
func Unstructured(v ref.Val) (any, error) {
	c := converter{left: celguard.MaxResult}
	out := c.convert(v)
	return out, c.err
}

type converter struct {
	left int
	err  error
}

// convert returns the JSON form of v. It records a failure in c.err, after which further calls return nil and the caller
// must discard the result.
func (c *converter) convert(v ref.Val) any {
	c.left -= valueOverhead
	if c.left < 0 {
		c.err = errors.New("the mutation is too large")
	}
	if c.err != nil {
		return nil
	}
	switch v := v.(type) {
	case types.Null:
	case types.Bool, types.Int, types.Double:
		return v.Value()
	case types.Uint:
		return c.convert(v.ConvertToType(types.IntType))
	case types.String:
		c.left -= len(v)
		return string(v)
	case types.Bytes:
		return c.convert(types.String(base64.StdEncoding.EncodeToString(v)))
	case types.Timestamp, types.Duration:
		return c.convert(v.ConvertToType(types.StringType))
	case *mutation.JSONPatchVal:
		op := map[string]any{"op": c.convert(types.String(v.Op)), "path": c.convert(types.String(v.Path))}
		if v.From != "" {
			op["from"] = c.convert(types.String(v.From))
		}
		if v.Val != nil {
			op["value"] = c.convert(v.Val)
		}
		return op
	case *dynamic.ObjectVal:
		if err := v.CheckTypeNamesMatchFieldPathNames(); err != nil {
			c.err = fmt.Errorf("type mismatch: %w", err)
		}
		return c.convert(types.DefaultTypeAdapter.NativeToValue(v.Value()))
	case traits.Mapper:
		return c.object(v)
	case traits.Lister:
		list := []any{}
		it := v.Iterator()
		for c.err == nil && it.HasNext() == types.True {
			list = append(list, c.convert(it.Next()))
		}
		return list
	case *types.Err:
		c.err = v
	default:
		c.err = fmt.Errorf("a value of type %s has no JSON form", v.Type().TypeName())
	}
	return nil
}

// object converts a map. Like convert, it records a failure in c.err, which also ends the loop.
func (c *converter) object(m traits.Mapper) map[string]any {
	object := map[string]any{}
	it := m.Iterator()
	for c.err == nil && it.HasNext() == types.True {
		key := it.Next()
		name, ok := key.(types.String)
		if !ok {
			c.err = fmt.Errorf("the map key %v is not a string", key)
		}
		c.left -= len(name)
		object[string(name)] = c.convert(m.Get(key))
	}
	return object
}
