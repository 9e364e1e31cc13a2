package managedfields

import (
	"encoding/binary"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/structured-merge-diff/v6/schema"
)

// shape describes objects as far as the field manager can tell them apart. It has the fields that are set, the keys of maps
// and lists, and the members of sets. Any other value is replaced by a number, which is the same for equal values of one field.
type shape struct {
	bytes   []byte
	numbers map[leaf]int
	opaque  bool // an object has a value that a shape cannot describe
}

// leaf is one value of a field.
type leaf struct {
	field  *field
	text   string
	number int64
}

// field is a field of a Go struct.
type field struct {
	index   int
	layout  *layout // of the field's type, without pointers, lists and maps
	inline  bool
	listKey bool // some list has a key of this name
}

// layout is what a shape needs to know of a Go type.
type layout struct {
	typ       reflect.Type
	marshals  bool // the type has a JSON form of its own
	canonical bool // that form is a scalar, and equal values have equal bytes
	fields    func() []field
}

var layouts sync.Map // *layout by reflect.Type

func layoutOf(t reflect.Type) *layout {
	if l, ok := layouts.Load(t); ok {
		return l.(*layout)
	}
	marshals := reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]())
	if k := t.Kind(); !marshals && (k == reflect.Pointer || k == reflect.Slice || k == reflect.Map) {
		l := layoutOf(t.Elem())
		layouts.Store(t, l)
		return l
	}
	l := &layout{typ: t, marshals: marshals, fields: sync.OnceValue(func() []field { return fieldsOf(t) })} // types may be recursive
	switch reflect.Zero(t).Interface().(type) {
	case metav1.Time, metav1.MicroTime, metav1.Duration, resource.Quantity, intstr.IntOrString:
		l.canonical = true
	}
	stored, _ := layouts.LoadOrStore(t, l)
	return stored.(*layout)
}

func fieldsOf(t reflect.Type) (fields []field) {
	for i := range t.NumField() {
		if f := t.Field(i); f.IsExported() || f.Anonymous {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			fields = append(fields, field{index: i, layout: layoutOf(f.Type), inline: name == "", listKey: listKeys()[name]})
		}
	}
	return fields
}

// listKeys returns the names of all fields that are keys of a list in a built-in type.
var listKeys = sync.OnceValue(func() map[string]bool {
	keys := map[string]bool{}
	seen := map[*schema.Schema]bool{}
	all, _ := builtinTypes() // without the types there is no field manager, and so no shape
	for _, t := range all {
		if !seen[t.Schema] {
			seen[t.Schema] = true
			for _, def := range t.Schema.Types {
				addListKeys(keys, def.Atom)
			}
		}
	}
	return keys
})

func addListKeys(keys map[string]bool, a schema.Atom) {
	if a.List != nil {
		for _, key := range a.List.Keys {
			keys[key] = true
		}
		addListKeys(keys, a.List.ElementType.Inlined)
	}
	if a.Map != nil {
		for _, f := range a.Map.Fields {
			addListKeys(keys, f.Type.Inlined)
		}
		addListKeys(keys, a.Map.ElementType.Inlined)
	}
}

// place is where a value stands, as far as that decides how a shape describes it.
type place int

const (
	inField  place = iota
	inList         // a scalar may be a member of a set, and a struct may have keys
	inKey          // the value itself appears in managedFields
	atRoot         // the object
	atOwnTop       // a field of the object
)

func (s *shape) number(n int64) { s.bytes = binary.AppendVarint(s.bytes, n) }

func (s *shape) text(t string) {
	s.number(int64(len(t)))
	s.bytes = append(s.bytes, t...)
}

// flag adds b and returns it.
func (s *shape) flag(b bool) bool {
	if b {
		s.number(1)
	} else {
		s.number(0)
	}
	return b
}

// object adds an object without its own managedFields.
func (s *shape) object(obj any) {
	v := reflect.ValueOf(obj)
	s.value(v, &field{layout: layoutOf(v.Type())}, atRoot)
}

func (s *shape) value(v reflect.Value, f *field, at place) {
	if f.layout.marshals && v.Type() == f.layout.typ {
		s.marshaled(v, f, at)
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		s.fields(v, f.layout, at)
	case reflect.Pointer:
		if s.flag(!v.IsNil()) {
			s.value(v.Elem(), f, at)
		}
	case reflect.Slice:
		if s.flag(!v.IsNil()) {
			s.list(v, f, at)
		}
	case reflect.Map:
		if s.flag(!v.IsNil()) {
			s.entries(v, f, at)
		}
	case reflect.String:
		s.leaf(leaf{field: f, text: v.String()}, at)
	case reflect.Int, reflect.Int32, reflect.Int64:
		s.leaf(leaf{field: f, number: v.Int()}, at)
	case reflect.Bool:
		s.flag(v.Bool())
	default:
		s.opaque = true
	}
}

func (s *shape) fields(v reflect.Value, l *layout, at place) {
	fields := l.fields()
	ownMeta := at == atOwnTop && l.typ == reflect.TypeFor[metav1.ObjectMeta]()
	for i := range fields {
		f := &fields[i]
		next := inField
		switch {
		case ownMeta && f.layout.typ == reflect.TypeFor[metav1.ManagedFieldsEntry]():
			continue
		case at == atRoot:
			next = atOwnTop
		case at == inKey, at == inList && f.listKey:
			next = inKey
		case at == inList && f.inline:
			next = inList
		}
		s.value(v.Field(f.index), f, next)
	}
}

func (s *shape) list(v reflect.Value, f *field, at place) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		s.leaf(leaf{field: f, text: string(v.Bytes())}, at)
		return
	}
	if at != inKey {
		at = inList
	}
	s.number(int64(v.Len()))
	for i := range v.Len() {
		s.value(v.Index(i), f, at)
	}
}

func (s *shape) entries(v reflect.Value, f *field, at place) {
	if v.Type().Key().Kind() != reflect.String {
		s.opaque = true
		return
	}
	if at != inKey {
		at = inField
	}
	keys := v.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	s.number(int64(len(keys)))
	for _, key := range keys {
		s.text(key.String())
		s.value(v.MapIndex(key), f, at)
	}
}

// marshaled adds a value that has a JSON form of its own. If it cannot be marshaled, the shape becomes opaque, so the
// update is tracked without the cache.
func (s *shape) marshaled(v reflect.Value, f *field, at place) {
	s.flag(v.IsZero())
	if v.CanAddr() {
		v = v.Addr()
	}
	m, ok := v.Interface().(json.Marshaler)
	if !ok {
		s.opaque = true
		return
	}
	if t, ok := m.(*metav1.Time); ok { // the most frequent type; its JSON has whole seconds
		if s.flag(!t.IsZero()) {
			s.leaf(leaf{field: f, number: t.Unix()}, at)
		}
		return
	}
	data, err := m.MarshalJSON()
	if err != nil || len(data) == 0 {
		s.opaque = true
		return
	}
	if !f.layout.canonical || string(data) == "null" {
		at = inKey
	}
	s.leaf(leaf{field: f, text: string(data)}, at)
}

func (s *shape) leaf(l leaf, at place) {
	switch {
	case !s.flag(l.text != "" || l.number != 0):
	case s.flag(at == inKey || at == inList):
		s.text(l.text)
		s.number(l.number)
	default:
		n, ok := s.numbers[l]
		if !ok {
			n = len(s.numbers)
			s.numbers[l] = n
		}
		s.number(int64(n))
	}
}
