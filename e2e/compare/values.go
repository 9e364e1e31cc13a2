package main

import (
	"encoding/json"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const notValid = "Not Valid!"

// pool has the values for one type. Every field gets the plain values, and a few of the odd ones.
type pool struct{ plain, odd []any }

var (
	texts = pool{[]any{"other", notValid}, []any{
		"", " a ", "UPPER", "a.b", "a_b", "-a", "1", "*", "a/b", "/a", "/a/../b", "..", "example.com/a", "kubernetes.io/a", "a:b", "a%b",
		"*.example.com", "10.1.2.3", "010.1.2.3", "127.0.0.1", "fd00::1", "10.1.2.3/16", "system:a",
		strings.Repeat("a", 64), strings.Repeat("a.", 127) + "a", strings.Repeat("a", 4097),
	}}
	numbers = pool{[]any{0, 2, -1}, []any{1, 101, 512, 1001, 65536, 100_001, math.MaxInt32, math.MinInt32}}
	times   = pool{plain: []any{"2031-01-01T00:00:00Z"}}
	// The types with a JSON form of their own.
	special = map[reflect.Type]pool{
		reflect.TypeFor[resource.Quantity]():    {[]any{"2", "-1"}, []any{"0", "100m", "1500u", "3Mi", "1Ti"}},
		reflect.TypeFor[intstr.IntOrString]():   {[]any{0, 2, -1, "other", "50%"}, []any{"", "0%", "101%", "-1%", "80", notValid, 65536}},
		reflect.TypeFor[metav1.Time]():          times,
		reflect.TypeFor[metav1.MicroTime]():     {plain: []any{"2031-01-01T00:00:00.000000Z"}},
		reflect.TypeFor[runtime.RawExtension](): {plain: []any{object{"a": 1}, []any{1}, "other"}},
		reflect.TypeFor[[]byte]():               {plain: []any{"", "b3RoZXI="}},
	}
)

// picker picks values. The picks for a field depend only on the seed and the field, so they stay when an example changes.
type picker struct {
	seed      uint64
	odd       int // how many odd values a field gets
	constants constants
}

func (p picker) random(field string) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(field)) // a hash does not fail
	return rand.New(rand.NewPCG(p.seed, h.Sum64()))
}

// scalars returns values for a type without fields, and false for any other type. The plain values come first.
func (p picker) scalars(t reflect.Type, field string) (values []any, plain int, ok bool) {
	from, ok := special[t]
	switch {
	case ok:
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()):
		return nil, 0, true
	case t.Kind() == reflect.Bool:
		from.plain = []any{true, false}
	case t.Kind() == reflect.Int64:
		from = pool{numbers.plain, append(slices.Clone(numbers.odd), 1<<33)}
	case t.Kind() == reflect.Int32, t.Kind() == reflect.Float64:
		from = numbers
	case t.Kind() == reflect.String:
		from = p.strings(t)
	default:
		return nil, 0, false
	}
	values = slices.Clone(from.plain)
	for _, i := range p.random(field).Perm(len(from.odd))[:min(p.odd, len(from.odd))] {
		values = append(values, from.odd[i])
	}
	return values, len(from.plain), true
}

func (p picker) strings(t reflect.Type) pool {
	declared := p.constants[t.PkgPath()+"."+t.Name()]
	if t.PkgPath() == "" || len(declared) == 0 {
		return texts
	}
	from := pool{[]any{notValid}, []any{"", "other", "example.com/a"}}
	for _, value := range declared {
		from.plain = append(from.plain, value)
	}
	return from
}

// field is a field of a struct, by its name in JSON.
type field struct {
	name string
	t    reflect.Type
}

// fieldsOf lists the fields of a struct, with those of inlined structs, and without apiVersion and kind.
func fieldsOf(t reflect.Type) []field {
	var all []field
	for f := range t.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case f.Type == reflect.TypeFor[metav1.TypeMeta](), name == "-":
		case name == "":
			all = append(all, fieldsOf(f.Type)...)
		default:
			all = append(all, field{name, indirect(f.Type)})
		}
	}
	return all
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
