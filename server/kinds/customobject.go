package kinds

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	kjson "sigs.k8s.io/json"

	"github.com/holt-project/holt/fsm"
)

// CustomObject is an object of any custom resource. Its content is everything but apiVersion, kind and metadata.
// A stored object keeps its content as JSON, which takes a tenth of the memory of maps and is served as it is.
type CustomObject struct {
	metav1.TypeMeta
	metav1.ObjectMeta

	encoded []byte         // the content with sorted keys; shared, and nil if decoded is in use
	decoded map[string]any // the content while a write changes it
	// PrunedBy and DefaultedBy are the IDs of the versions that have pruned and defaulted the object since the last Edit,
	// or zero.
	PrunedBy, DefaultedBy uint64
	// Conversions is nil unless the object comes from the store. A copy does not have it.
	Conversions *Conversions
}

// Conversions remembers how a stored object is served: in its own version, and in the last other version asked for.
type Conversions struct{ Own, Other atomic.Pointer[Conversion] }

// Conversion is an object in the form in which one version of one revision of a CRD serves it.
type Conversion struct {
	VersionID uint64
	Object    *CustomObject
}

// NoteWritten records that a write has already pruned and defaulted a custom object, so that the first read can skip both.
func NoteWritten(written, stored fsm.Value) {
	if w, ok := written.(*CustomObject); ok && w.DefaultedBy != 0 {
		o := stored.(*CustomObject)
		o.Conversions.Own.Store(&Conversion{VersionID: w.DefaultedBy, Object: o})
	}
}

// Content returns the content for reading. For a stored object, each call decodes it.
func (o *CustomObject) Content() map[string]any {
	if o.decoded != nil {
		return o.decoded
	}
	content := map[string]any{}
	if o.encoded != nil {
		_ = kjson.UnmarshalCaseSensitivePreserveInts(o.encoded, &content) // json.Marshal made these bytes of a map
	}
	return content
}

// Edit returns the content for changing. The caller must own the object.
func (o *CustomObject) Edit() map[string]any {
	o.decoded = o.Content()
	o.encoded = nil
	o.PrunedBy = 0
	o.DefaultedBy = 0
	return o.decoded
}

// Edited reports whether the content may differ from a stored object's.
func (o *CustomObject) Edited() bool { return o.encoded == nil }

// Compact encodes the content, and shares the bytes with like if they are equal. The caller must own the object.
func (o *CustomObject) Compact(like *CustomObject) error {
	data, err := o.contentJSON()
	if err != nil {
		return err
	}
	if bytes.Equal(data, like.encoded) {
		data = like.encoded
	}
	o.encoded = data
	o.decoded = nil
	return nil
}

// SameContent reports whether both objects have equal content.
func (o *CustomObject) SameContent(other *CustomObject) bool {
	a, errA := o.contentJSON()
	b, errB := other.contentJSON()
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

func (o *CustomObject) contentJSON() ([]byte, error) {
	if o.encoded != nil {
		return o.encoded, nil
	}
	return json.Marshal(o.Content())
}

// Map returns the whole object for reading, without managedFields.
func (o *CustomObject) Map() map[string]any {
	meta := o.ObjectMeta
	meta.ManagedFields = nil
	m := maps.Clone(o.Content())
	m["apiVersion"] = o.APIVersion
	m["kind"] = o.Kind
	m["metadata"], _ = runtime.DefaultUnstructuredConverter.ToUnstructured(&meta) // only managedFields can fail
	return m
}

// SetMap replaces the object with m, whose values it shares instead of copying. It returns the paths of unknown fields in
// the metadata. On error, the object is unchanged.
func (o *CustomObject) SetMap(m map[string]any) (unknown []string, err error) {
	apiVersion, _, err := unstructured.NestedString(m, "apiVersion")
	if err != nil {
		return nil, err
	}
	kind, _, err := unstructured.NestedString(m, "kind")
	if err != nil {
		return nil, err
	}
	meta, _, unknown, err := objectmeta.GetObjectMetaWithOptions(m, objectmeta.ObjectMetaOptions{ReturnUnknownFieldPaths: true})
	if err != nil {
		return nil, err
	}

	*o = CustomObject{TypeMeta: metav1.TypeMeta{APIVersion: apiVersion, Kind: kind}, decoded: maps.Clone(m)}
	if meta != nil {
		o.ObjectMeta = *meta
	}
	delete(o.decoded, "apiVersion")
	delete(o.decoded, "kind")
	delete(o.decoded, "metadata")
	return unknown, nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *CustomObject) UnmarshalJSON(data []byte) error {
	var m map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(data, &m); err != nil {
		return err
	}
	_, err := o.SetMap(m)
	return err
}

// MarshalJSON implements json.Marshaler.
func (o *CustomObject) MarshalJSON() ([]byte, error) {
	head, err := json.Marshal(&metav1.PartialObjectMetadata{TypeMeta: o.TypeMeta, ObjectMeta: o.ObjectMeta})
	if err != nil {
		return nil, err
	}
	content, err := o.contentJSON()
	if err != nil {
		return nil, err
	}
	if len(content) == len("{}") {
		return head, nil
	}
	// Join the two JSON objects: replace the closing brace of the first, and skip the opening brace of the second.
	head[len(head)-1] = ','
	return slices.Concat(head, content[1:]), nil
}

// DeepCopyObject implements runtime.Object.
func (o *CustomObject) DeepCopyObject() runtime.Object {
	return &CustomObject{TypeMeta: o.TypeMeta, ObjectMeta: *o.ObjectMeta.DeepCopy(), encoded: o.encoded, decoded: runtime.DeepCopyJSON(o.decoded)}
}

// customFormat is the first byte of a stored custom object. It is followed by the apiVersion, the kind and the metadata as
// protobuf, each prefixed with its length. The rest is the content as JSON.
const customFormat = 1

func encodeCustom(o *CustomObject) ([]byte, error) {
	meta := o.ObjectMeta
	meta.ResourceVersion = ""
	head, err := meta.Marshal()
	if err != nil {
		return nil, err
	}
	content, err := o.contentJSON()
	if err != nil {
		return nil, err
	}
	raw := []byte{customFormat}
	raw = appendSized(raw, o.APIVersion)
	raw = appendSized(raw, o.Kind)
	raw = binary.AppendUvarint(raw, uint64(len(head)))
	return slices.Concat(raw, head, content), nil
}

// decodeCustom decodes a stored custom object without needing its CRD. The object shares its content with raw.
func decodeCustom(raw []byte) (fsm.Value, error) {
	rest, known := bytes.CutPrefix(raw, []byte{customFormat})
	apiVersion, rest := cutSized(rest)
	kind, rest := cutSized(rest)
	meta, content := cutSized(rest)
	if !known || !bytes.HasPrefix(content, []byte("{")) || !json.Valid(content) {
		return nil, errors.New("decode custom object: the data is damaged or has an unknown format")
	}
	o := &CustomObject{encoded: content, Conversions: &Conversions{}}
	o.APIVersion = string(apiVersion)
	o.Kind = string(kind)
	return o, o.ObjectMeta.Unmarshal(meta)
}

func appendSized(to []byte, part string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(part))), part...)
}

// cutSized is the inverse of appendSized. Both results are nil if data is cut short.
func cutSized(data []byte) (part, rest []byte) {
	size, n := binary.Uvarint(data)
	if n <= 0 || size > uint64(len(data)-n) {
		return nil, nil
	}
	return data[n:][:size], data[n:][size:]
}
