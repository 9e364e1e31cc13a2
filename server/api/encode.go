package api

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// message is implemented by the generated types that have a protobuf form.
type message interface{ Marshal() ([]byte, error) }

// protobufMagic begins every protobuf body of Kubernetes; a runtime.Unknown follows.
const protobufMagic = "k8s\x00"

// errNoProtobuf returns a 406, after which the client must ask for JSON.
func errNoProtobuf(v any) error {
	return statusError(406, metav1.StatusReasonNotAcceptable, "object %T does not implement the protobuf marshalling interface "+
		"and cannot be encoded to a protobuf message", v)
}

// itemBytes returns a stored object's bytes: the JSON text, which is cached, or the bare protobuf message.
func itemBytes(o *fsm.Object, f format) ([]byte, error) {
	if kinds.Compressed(o.Value) { // not cached: the encoding is many times larger than the stored CRD
		whole, err := kinds.WholeDefinition(o.Value)
		if err != nil {
			return nil, err
		}
		o = &fsm.Object{Value: whole}
	}
	if f == formatProtobuf {
		return protobufBytes(o)
	}
	return o.Encoded(marshalJSON)
}

func marshalJSON(v fsm.Value) ([]byte, error) {
	if custom, ok := v.(*kinds.CustomObject); ok {
		return custom.MarshalJSON() // json.Marshal would scan the result again
	}
	return json.Marshal(v)
}

func marshal(v any) ([]byte, error) {
	m, ok := v.(message)
	if !ok {
		return nil, errNoProtobuf(v)
	}
	return m.Marshal()
}

// The protobuf tags of runtime.Unknown.
const (
	tagUnknownType  = 1<<3 | 2
	tagUnknownRaw   = 2<<3 | 2
	tagUnknownCode  = 3<<3 | 2
	tagUnknownMedia = 4<<3 | 2
)

// enveloped wraps a bare protobuf message for the wire, as a runtime.Unknown. Both the message and the result
// are lists of segments, so nothing is copied.
func enveloped(gvk schema.GroupVersionKind, raw [][]byte) [][]byte {
	var t runtime.TypeMeta
	t.APIVersion, t.Kind = gvk.ToAPIVersionAndKind()
	meta, _ := t.Marshal() // two strings: cannot fail
	head := append([]byte(protobufMagic), fieldHeader(tagUnknownType, len(meta))...)
	head = append(head, meta...)
	head = append(head, fieldHeader(tagUnknownRaw, length(raw))...)
	segments := append(make([][]byte, 0, len(raw)+2), head)
	segments = append(segments, raw...)
	return append(segments, []byte{tagUnknownCode, 0, tagUnknownMedia, 0})
}

// encodeItem returns a stored object's complete body in format f.
func encodeItem(o *fsm.Object, f format) ([]byte, error) {
	data, err := itemBytes(o, f)
	if err != nil {
		return nil, err
	}
	return completeBody(data, o.Value.GetObjectKind().GroupVersionKind(), f)
}

// encodeValue returns the complete body of any object; its kind and version must be set.
func encodeValue(v runtime.Object, f format) ([]byte, error) {
	var data []byte
	var err error
	if f == formatProtobuf {
		data, err = marshal(v)
	} else {
		data, err = json.Marshal(v)
	}
	if err != nil {
		return nil, err
	}
	return completeBody(data, v.GetObjectKind().GroupVersionKind(), f)
}

// completeBody turns JSON, or a bare protobuf message, into a complete body in format f.
func completeBody(data []byte, gvk schema.GroupVersionKind, f format) ([]byte, error) {
	switch f {
	case formatProtobuf:
		return join(enveloped(gvk, [][]byte{data})), nil
	case formatYAML:
		return yaml.JSONToYAML(data)
	}
	return data, nil
}

// encodeList returns a list's body as a sequence of segments, so that the cached JSON of its items is not copied.
func encodeList(gvk schema.GroupVersionKind, meta metav1.ListMeta, items []*fsm.Object, f format) ([][]byte, error) {
	if f == formatProtobuf {
		return protobufList(gvk, meta, items)
	}
	segments, err := jsonList(gvk, meta, items)
	if err != nil || f == formatJSON {
		return segments, err
	}
	data, err := yaml.JSONToYAML(join(segments))
	return [][]byte{data}, err
}

func jsonList(gvk schema.GroupVersionKind, meta metav1.ListMeta, items []*fsm.Object) ([][]byte, error) {
	segments := append(make([][]byte, 0, 2*len(items)+2), jsonListHead(gvk, meta))
	segments, err := appendJSONItems(segments, items, true)
	return append(segments, jsonListEnd), err
}

func jsonListHead(gvk schema.GroupVersionKind, meta metav1.ListMeta) []byte {
	m, _ := json.Marshal(meta) // strings and a number cannot fail
	return fmt.Appendf(nil, `{"kind":%q,"apiVersion":%q,"metadata":%s,"items":[`, gvk.Kind, gvk.GroupVersion().String(), m)
}

var (
	jsonComma   = []byte(",")
	jsonListEnd = []byte("]}")
)

// appendJSONItems appends items of a list. If first is set, they are the first items, so no comma precedes them.
func appendJSONItems(segments [][]byte, items []*fsm.Object, first bool) ([][]byte, error) {
	for i, o := range items {
		data, err := itemBytes(o, formatJSON)
		if err != nil {
			return nil, err
		}
		if i > 0 || !first {
			segments = append(segments, jsonComma)
		}
		segments = append(segments, data)
	}
	return segments, nil
}

// These protobuf tags are the same in all lists. A test checks that for every registered kind.
const (
	tagListMeta  = 1<<3 | 2
	tagListItems = 2<<3 | 2
)

func protobufList(gvk schema.GroupVersionKind, meta metav1.ListMeta, items []*fsm.Object) ([][]byte, error) {
	m, err := meta.Marshal()
	if err != nil {
		return nil, err
	}
	segments := make([][]byte, 0, 5*len(items)+2)
	segments = append(segments, fieldHeader(tagListMeta, len(m)), m)
	for _, o := range items {
		if parts, ok := protobufSegments(o); ok {
			segments = append(segments, fieldHeader(tagListItems, length(parts[:])))
			segments = append(segments, parts[:]...)
			continue
		}
		data, err := itemBytes(o, formatProtobuf)
		if err != nil {
			return nil, err
		}
		segments = append(segments, fieldHeader(tagListItems, len(data)), data)
	}
	return enveloped(gvk, segments), nil
}

// fieldHeader returns a protobuf field's tag and length.
func fieldHeader(tag byte, n int) []byte { return binary.AppendUvarint([]byte{tag}, uint64(n)) }

// length returns the total size of the segments, in bytes.
func length(segments [][]byte) int {
	n := 0
	for _, s := range segments {
		n += len(s)
	}
	return n
}

func join(segments [][]byte) []byte {
	all := make([]byte, 0, length(segments))
	for _, s := range segments {
		all = append(all, s...)
	}
	return all
}
