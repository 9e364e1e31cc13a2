package grpc

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// Empty is a message without fields.
type Empty struct{}

// Marshal encodes a struct, or a pointer to one, as proto3.
func Marshal(message any) ([]byte, error) {
	return appendFields(nil, reflect.Indirect(reflect.ValueOf(message)))
}

func appendFields(out []byte, message reflect.Value) ([]byte, error) {
	numbers, err := fieldNumbers(message.Type())
	for i := 0; err == nil && i < len(numbers); i++ {
		if field := message.Field(i); !field.IsZero() {
			out, err = appendField(out, numbers[i], field)
		}
	}
	return out, err
}

func appendField(out []byte, number protowire.Number, v reflect.Value) (_ []byte, err error) {
	varint := func(n uint64) ([]byte, error) {
		return protowire.AppendVarint(protowire.AppendTag(out, number, protowire.VarintType), n), nil
	}
	// bytes passes err through, so it can wrap a call directly.
	bytes := func(b []byte, err error) ([]byte, error) {
		return protowire.AppendBytes(protowire.AppendTag(out, number, protowire.BytesType), b), err
	}
	switch v.Kind() {
	case reflect.Bool:
		return varint(protowire.EncodeBool(v.Bool()))
	case reflect.Int32, reflect.Int64:
		return varint(uint64(v.Int()))
	case reflect.Uint32, reflect.Uint64:
		return varint(v.Uint())
	case reflect.String:
		if !utf8.ValidString(v.String()) {
			return nil, errNotText
		}
		return bytes([]byte(v.String()), nil)
	case reflect.Pointer:
		if v.IsNil() { // an element of a slice
			return bytes(nil, nil)
		}
		return appendField(out, number, v.Elem())
	case reflect.Struct:
		return bytes(appendFields(nil, v))
	case reflect.Slice:
		if isBytes(v.Type()) {
			return bytes(v.Bytes(), nil)
		}
		for i := 0; err == nil && i < v.Len(); i++ {
			out, err = appendField(out, number, v.Index(i))
		}
		return out, err
	case reflect.Map:
		for key, value := range v.Seq2() {
			entry, err := appendField(nil, 1, key)
			if err != nil {
				return nil, err
			}
			out, err = bytes(appendField(entry, 2, value))
			if err != nil {
				return nil, err
			}
		}
		return out, nil
	}
	return nil, fmt.Errorf("a message cannot have a field of the type %s", v.Type())
}

// Unmarshal decodes proto3 into the struct that message points to.
func Unmarshal(data []byte, message any) error {
	return readFields(data, reflect.ValueOf(message).Elem())
}

func readFields(data []byte, message reflect.Value) error {
	numbers, err := fieldNumbers(message.Type())
	if err != nil {
		return err
	}
	return eachField(data, func(number protowire.Number, wire protowire.Type, value []byte) error {
		for i := range numbers {
			if numbers[i] == number {
				return readField(wire, value, message.Field(i))
			}
		}
		return nil
	})
}

// eachField calls visit with the encoded value of each field. A value of BytesType comes without its length.
func eachField(data []byte, visit func(protowire.Number, protowire.Type, []byte) error) error {
	for len(data) > 0 {
		number, wire, size := protowire.ConsumeField(data)
		if size < 0 {
			return protowire.ParseError(size)
		}
		// ConsumeTag and ConsumeBytes cannot fail, because ConsumeField has validated the whole field.
		_, _, tag := protowire.ConsumeTag(data)
		value := data[tag:size]
		if wire == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		if err := visit(number, wire, value); err != nil {
			return fmt.Errorf("field %d: %w", number, err)
		}
		data = data[size:]
	}
	return nil
}

func readField(wire protowire.Type, value []byte, v reflect.Value) error {
	switch t := v.Type(); {
	case t.Kind() == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(t.Elem()))
		}
		return readField(wire, value, v.Elem())
	case t.Kind() == reflect.Slice && !isBytes(t):
		return readElements(wire, value, v)
	case isVarint(t) && wire == protowire.VarintType:
		n, _ := protowire.ConsumeVarint(value)
		if t.Kind() == reflect.Bool {
			v.SetBool(n != 0)
		} else {
			v.Set(reflect.ValueOf(n).Convert(t))
		}
	case isVarint(t) || wire != protowire.BytesType:
		return fmt.Errorf("wire type %d cannot be decoded into %s", wire, t)
	case t.Kind() == reflect.String:
		if !utf8.Valid(value) {
			return errNotText
		}
		v.SetString(string(value))
	case t.Kind() == reflect.Slice:
		v.SetBytes(append([]byte{}, value...))
	case t.Kind() == reflect.Map:
		return readEntry(value, v)
	default:
		return readFields(value, v)
	}
	return nil
}

// readElements appends one element to a slice, or all packed numbers.
func readElements(wire protowire.Type, value []byte, slice reflect.Value) error {
	add := func(wire protowire.Type, value []byte) error {
		slice.Grow(1)
		slice.SetLen(slice.Len() + 1)
		return readField(wire, value, slice.Index(slice.Len()-1))
	}
	if wire != protowire.BytesType || !isVarint(slice.Type().Elem()) {
		return add(wire, value)
	}
	for len(value) > 0 {
		_, size := protowire.ConsumeVarint(value)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if err := add(protowire.VarintType, value[:size]); err != nil {
			return err
		}
		value = value[size:]
	}
	return nil
}

// readEntry adds an entry to a map. On the wire, an entry is a message with the key as field 1 and the value as field 2.
func readEntry(data []byte, m reflect.Value) error {
	key := reflect.New(m.Type().Key()).Elem()
	element := reflect.New(m.Type().Elem()).Elem()
	if element.Kind() == reflect.Pointer { // an entry without a value has an empty message
		element.Set(reflect.New(element.Type().Elem()))
	}
	err := eachField(data, func(number protowire.Number, wire protowire.Type, value []byte) error {
		switch number {
		case 1:
			return readField(wire, value, key)
		case 2:
			return readField(wire, value, element)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if m.IsNil() {
		m.Set(reflect.MakeMap(m.Type()))
	}
	m.SetMapIndex(key, element)
	return nil
}

var errNotText = errors.New("a string is not valid UTF-8")

// fieldNumbers returns the number of each field of a struct.
func fieldNumbers(t reflect.Type) ([]protowire.Number, error) {
	if t.Kind() != reflect.Struct {
		return nil, fmt.Errorf("%s is not a message struct", t)
	}
	numbers := make([]protowire.Number, t.NumField())
	for i := range numbers {
		n, err := strconv.Atoi(t.Field(i).Tag.Get("proto"))
		if err != nil || !t.Field(i).IsExported() {
			return nil, fmt.Errorf("the field %s of %s must be exported and have a proto tag", t.Field(i).Name, t)
		}
		numbers[i] = protowire.Number(n)
	}
	return numbers, nil
}

func isBytes(t reflect.Type) bool { return t.Elem().Kind() == reflect.Uint8 }

func isVarint(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Bool, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64:
		return true
	}
	return false
}
