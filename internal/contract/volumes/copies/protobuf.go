package copies

import "github.com/holt-project/holt/internal/contract/cluster/jsonspec"

// Marshal returns the protobuf form.
func (v *VolumeCopies) Marshal() ([]byte, error) { return jsonspec.Marshal(&v.ObjectMeta, v.Spec) }

// Size returns the length of the protobuf form.
func (v *VolumeCopies) Size() int { return jsonspec.Size(&v.ObjectMeta, v.Spec) }

// Unmarshal reads the protobuf form.
func (v *VolumeCopies) Unmarshal(data []byte) error {
	return jsonspec.Unmarshal(data, &v.ObjectMeta, &v.Spec)
}

// Unmarshal reads the protobuf form.
func (l *List) Unmarshal(data []byte) error {
	return jsonspec.UnmarshalList(data, &l.ListMeta, &l.Items, (*VolumeCopies).Unmarshal)
}
