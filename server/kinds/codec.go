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

// Encode returns the bytes under which the store keeps v: protobuf without the resource version, which the store
// assigns. v is left as it was. The bytes of equal objects are equal. A custom object has a form of its own, and
// keeps its version.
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

// EncodedSize returns the length of Encode's result, plus that of a resource version at most. It does not change v.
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

// Decode is the inverse of Encode. The object knows its kind and API version.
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
