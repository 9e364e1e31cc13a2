package copies

import (
	"encoding/json"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// The protobuf form is what the servers store. Like Kubernetes' kinds, it has the metadata first. The Spec follows as JSON.
const metadataField, specField protowire.Number = 1, 2

// Marshal returns the protobuf form.
func (v *VolumeCopies) Marshal() ([]byte, error) {
	meta, metaErr := v.ObjectMeta.Marshal()
	spec, specErr := json.Marshal(v.Spec)
	data := protowire.AppendBytes(protowire.AppendTag(nil, metadataField, protowire.BytesType), meta)
	return protowire.AppendBytes(protowire.AppendTag(data, specField, protowire.BytesType), spec), errors.Join(metaErr, specErr)
}

// Size returns the length of the protobuf form.
func (v *VolumeCopies) Size() int {
	data, _ := v.Marshal() // no field can fail
	return len(data)
}

// Unmarshal reads the protobuf form. It skips unknown fields.
func (v *VolumeCopies) Unmarshal(data []byte) error {
	return readFields(data, v.ObjectMeta.Unmarshal, func(spec []byte) error { return json.Unmarshal(spec, &v.Spec) })
}

// Unmarshal reads the protobuf form in which the API serves a list. Its second field is repeated, with one record each.
func (l *List) Unmarshal(data []byte) error {
	return readFields(data, l.ListMeta.Unmarshal, func(item []byte) error {
		l.Items = append(l.Items, VolumeCopies{})
		return l.Items[len(l.Items)-1].Unmarshal(item)
	})
}

func readFields(data []byte, first, second func([]byte) error) (err error) {
	for len(data) > 0 && err == nil {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(data)
			switch value, _ := protowire.ConsumeBytes(data[tag:]); number {
			case metadataField:
				err = first(value)
			case specField:
				err = second(value)
			}
		}
		data = data[n:]
	}
	return err
}
