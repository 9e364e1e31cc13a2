package kinds

import (
	"fmt"

	"github.com/holt-project/holt/fsm"
)

// message is what k8s.io/api's generated types implement.
type message interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
	Size() int
}

// Encode returns the stored form of v: protobuf without the resource version, which the store assigns. Equal objects
// encode to equal bytes, and v is unchanged when Encode returns. A custom object has its own format, and keeps its API
// version.
func (k *Kind) Encode(v fsm.Value) ([]byte, error) {
	if k.Version != nil {
		return k.Version.Of.Encode(k.Version.To(v))
	}
	switch o := v.(type) {
	case *CustomObject:
		return encodeCustom(o)
	case *definition:
		var err error
		if v, err = compressDefinition(o); err != nil {
			return nil, err
		}
	}
	m, ok := v.(message)
	if !ok {
		return nil, fmt.Errorf("encode %s: %T has no protobuf form", k.GVK.Kind, v)
	}
	revision := v.GetResourceVersion()
	v.SetResourceVersion("")
	defer v.SetResourceVersion(revision)
	data, err := m.Marshal()
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", k.GVK.Kind, err)
	}
	return data, nil
}

// EncodedSize returns the length of Encode's result, which it may overstate by the size of the resource version. It does
// not change v.
func (k *Kind) EncodedSize(v fsm.Value) (int, error) {
	if k.Version != nil {
		v = k.Version.To(v)
	}
	if o, ok := v.(*CustomObject); ok {
		raw, err := encodeCustom(o)
		return len(raw), err
	}
	if m, ok := v.(message); ok {
		return m.Size(), nil
	}
	return 0, fmt.Errorf("measure %s: %T has no protobuf form", k.GVK.Kind, v)
}

// Decode is the inverse of Encode. The result has its kind and API version set.
func (k *Kind) Decode(raw []byte) (fsm.Value, error) {
	if k.Version != nil {
		v, err := k.Version.Of.Decode(raw)
		if err != nil {
			return nil, err
		}
		return k.ShownValue(v), nil
	}
	if k.Custom != nil {
		return decodeCustom(raw)
	}
	v := k.New()
	m, ok := v.(message)
	if !ok {
		return nil, fmt.Errorf("decode %s: %T has no protobuf form", k.GVK.Kind, v)
	}
	if err := m.Unmarshal(raw); err != nil {
		return nil, fmt.Errorf("decode %s: %w", k.GVK.Kind, err)
	}
	v.GetObjectKind().SetGroupVersionKind(k.GVK)
	shareFrame(v, raw)
	if k.Restore != nil {
		k.Restore(v)
	}
	return v, nil
}
