package siteprocess

import (
	"encoding"
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"unsafe"

	"github.com/holt-project/holt/internal/sites/routing"
)

// A table shares a lot of memory: 10,000 rules may point to one list of CAs, and the next table reuses most rules of this
// one. The codec preserves that sharing, so the child needs no more memory than the agent and does not recompile unchanged
// rules.
//
// A part is a pointer's target, a slice or a long string. A reference to a part is its ID times two, plus one if its
// content follows. The reference 0 is nil, or a short string that follows. After the table come the IDs to forget.

// longString is the length from which a string is a part.
const longString = 128

func isAddress(t reflect.Type) bool {
	return t == reflect.TypeFor[netip.Addr]() || t == reflect.TypeFor[netip.Prefix]()
}

// partKey identifies a part by its address. The pointer keeps the memory alive, so no other part can reuse the address.
type partKey struct {
	kind   reflect.Type
	data   unsafe.Pointer
	length int
}

type part struct {
	id       uint64
	children []*part
	usedBy   uint64 // the number of the last table that has the part
}

// tableEncoder encodes successive tables for one tableDecoder. The zero value is ready.
type tableEncoder struct {
	parts          map[partKey]*part
	lastID, tables uint64
	out            []byte
	err            error
}

// encode serializes a table. If the table holds an unsupported type, value sets e.err, and the output must not be used.
func (e *tableEncoder) encode(t *routing.Table) ([]byte, error) {
	if e.parts == nil {
		e.parts = map[partKey]*part{}
	}
	e.tables++
	e.value(reflect.ValueOf(t), new(part))
	for key, p := range e.parts {
		if p.usedBy != e.tables {
			e.number(p.id)
			delete(e.parts, key)
		}
	}
	out := e.out
	e.out = nil
	return out, e.err
}

func (e *tableEncoder) number(n uint64) { e.out = binary.AppendUvarint(e.out, n) }

func (e *tableEncoder) text(s string) {
	e.number(uint64(len(s)))
	e.out = append(e.out, s...)
}

// value appends v to the output. For an unsupported type it sets e.err and goes on; encode returns that error.
func (e *tableEncoder) value(v reflect.Value, parent *part) {
	switch kind := v.Kind(); {
	case kind == reflect.Bool && v.Bool():
		e.number(1)
	case kind == reflect.Bool, (kind == reflect.Pointer || kind == reflect.Slice) && v.IsNil():
		e.number(0)
	case v.CanInt():
		e.number(uint64(v.Int()))
	case v.CanUint():
		e.number(v.Uint())
	case v.CanFloat():
		e.number(math.Float64bits(v.Float()))
	case kind == reflect.String && v.Len() < longString:
		e.number(0)
		e.text(v.String())
	case kind == reflect.String, kind == reflect.Pointer, kind == reflect.Slice:
		e.reference(v, parent)
	case isAddress(v.Type()):
		data, _ := v.Interface().(encoding.BinaryMarshaler).MarshalBinary() // cannot fail
		e.text(string(data))
	case kind == reflect.Struct:
		for i := range v.NumField() {
			e.value(v.Field(i), parent)
		}
	default:
		e.err = fmt.Errorf("cannot encode the type %s in a routing table", v.Type())
	}
}

func (e *tableEncoder) reference(v reflect.Value, parent *part) {
	key := partKey{kind: v.Type(), data: v.UnsafePointer()}
	if v.Kind() != reflect.Pointer {
		key.length = v.Len()
	}
	p := e.parts[key]
	if p != nil {
		e.number(2 * p.id)
	} else {
		e.lastID++
		p = &part{id: e.lastID}
		e.parts[key] = p
		e.number(2*p.id + 1)
		e.content(v, p)
	}
	parent.children = append(parent.children, p)
	e.keep(p)
}

func (e *tableEncoder) content(v reflect.Value, p *part) {
	switch v.Kind() {
	case reflect.String:
		e.text(v.String())
	case reflect.Pointer:
		e.value(v.Elem(), p)
	default:
		e.number(uint64(v.Len()))
		for i := range v.Len() {
			e.value(v.Index(i), p)
		}
	}
}

func (e *tableEncoder) keep(p *part) {
	if p.usedBy != e.tables {
		p.usedBy = e.tables
		for _, child := range p.children {
			e.keep(child)
		}
	}
}

// tableDecoder trusts its input, which comes from the agent. The zero value is ready.
type tableDecoder struct {
	parts map[uint64]reflect.Value
	in    []byte
}

func (d *tableDecoder) decode(data []byte) (t *routing.Table) {
	d.in = data
	if d.parts == nil {
		d.parts = map[uint64]reflect.Value{}
	}
	d.value(reflect.ValueOf(&t).Elem())
	for len(d.in) > 0 {
		delete(d.parts, d.number())
	}
	d.in = nil
	return t
}

func (d *tableDecoder) number() uint64 {
	n, size := binary.Uvarint(d.in)
	d.in = d.in[size:]
	return n
}

func (d *tableDecoder) text() []byte {
	size := d.number()
	text := d.in[:size]
	d.in = d.in[size:]
	return text
}

func (d *tableDecoder) value(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		v.SetBool(d.number() == 1)
	case v.CanInt():
		v.SetInt(int64(d.number()))
	case v.CanUint():
		v.SetUint(d.number())
	case v.CanFloat():
		v.SetFloat(math.Float64frombits(d.number()))
	case kind != reflect.Struct:
		d.reference(v)
	case isAddress(v.Type()):
		_ = v.Addr().Interface().(encoding.BinaryUnmarshaler).UnmarshalBinary(d.text()) // MarshalBinary wrote it
	default:
		for i := range v.NumField() {
			d.value(v.Field(i))
		}
	}
}

func (d *tableDecoder) reference(v reflect.Value) {
	switch ref := d.number(); {
	case ref == 0 && v.Kind() == reflect.String:
		v.SetString(string(d.text()))
	case ref == 0:
	case ref%2 == 0:
		v.Set(d.parts[ref/2])
	default:
		d.parts[ref/2] = d.content(v.Type())
		v.Set(d.parts[ref/2])
	}
}

func (d *tableDecoder) content(t reflect.Type) reflect.Value {
	switch t.Kind() {
	case reflect.String:
		return reflect.ValueOf(string(d.text())).Convert(t)
	case reflect.Pointer:
		pointer := reflect.New(t.Elem())
		d.value(pointer.Elem())
		return pointer
	}
	length := int(d.number())
	slice := reflect.MakeSlice(t, length, length)
	for i := range length {
		d.value(slice.Index(i))
	}
	return slice
}
