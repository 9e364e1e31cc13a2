package jsonspec

import (
	"encoding/json"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	metadataField protowire.Number = 1
	specField     protowire.Number = 2
)

// Marshal returns the protobuf form of an object.
func Marshal(meta *metav1.ObjectMeta, spec any) ([]byte, error) {
	metaData, metaErr := meta.Marshal()
	specData, specErr := json.Marshal(spec)

	data := protowire.AppendTag(nil, metadataField, protowire.BytesType)
	data = protowire.AppendBytes(data, metaData)
	data = protowire.AppendTag(data, specField, protowire.BytesType)
	data = protowire.AppendBytes(data, specData)
	return data, errors.Join(metaErr, specErr)
}

// Size returns the length of the protobuf form.
func Size(meta *metav1.ObjectMeta, spec any) int {
	data, _ := Marshal(meta, spec) // no field can fail
	return len(data)
}

// Unmarshal reads the protobuf form. It skips unknown fields.
func Unmarshal(data []byte, meta *metav1.ObjectMeta, spec any) error {
	return readFields(data, meta.Unmarshal, func(text []byte) error { return json.Unmarshal(text, spec) })
}

// UnmarshalList reads the protobuf form in which the API serves a list. Its second field is repeated, with one object each.
func UnmarshalList[T any](data []byte, meta *metav1.ListMeta, items *[]T, unmarshal func(*T, []byte) error) error {
	return readFields(data, meta.Unmarshal, func(item []byte) error {
		*items = append(*items, *new(T))
		return unmarshal(&(*items)[len(*items)-1], item)
	})
}

func readFields(data []byte, readMetadata, readSpec func([]byte) error) (err error) {
	for len(data) > 0 && err == nil {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if kind == protowire.BytesType {
			// These cannot fail, because ConsumeField has validated the whole field.
			_, _, tag := protowire.ConsumeTag(data)
			value, _ := protowire.ConsumeBytes(data[tag:])
			switch number {
			case metadataField:
				err = readMetadata(value)
			case specField:
				err = readSpec(value)
			}
		}
		data = data[n:]
	}
	return err
}
