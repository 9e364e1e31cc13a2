package kinds

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// A decoded schema takes about fifty times the memory of its compressed form, and most schemas are rarely read. A stored
// CRD therefore holds all its schemas in one zstd frame, along with kubectl's last-applied annotation, which repeats them.
// The frame takes the place of the first version's schema and is marked with an id, which no valid schema has. A
// controller can copy, change and write such a CRD without losing anything.
const (
	compressedID = "holt:zstd:1"
	// maxDefinition bounds the bytes in a frame.
	maxDefinition = 32 << 20
)

// The options are constant and valid. Pools let the garbage collector take the buffers back.
var (
	compressors = sync.Pool{New: func() any {
		z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true),
			zstd.WithEncoderLevel(zstd.SpeedFastest))
		return z
	}}
	decompressors = sync.Pool{New: func() any {
		z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxDefinition))
		return z
	}}
)

// Compressed reports whether v is a CRD in its stored, compressed form.
func Compressed(v fsm.Value) bool { return frameOf(v) != nil }

func frameOf(v fsm.Value) *apiextensionsv1.JSON {
	d, ok := v.(*definition)
	if !ok || len(d.Spec.Versions) == 0 || d.Spec.Versions[0].Schema == nil {
		return nil
	}
	if s := d.Spec.Versions[0].Schema.OpenAPIV3Schema; s != nil && s.ID == compressedID {
		return s.Example
	}
	return nil
}

// shareFrame makes a decoded CRD point to the frame in raw instead of holding a copy.
func shareFrame(v fsm.Value, raw []byte) {
	if frame := frameOf(v); frame != nil {
		if at := bytes.Index(raw, frame.Raw); at >= 0 {
			frame.Raw = slices.Clip(raw[at:][:len(frame.Raw)])
		}
	}
}

func compressDefinition(whole *definition) (*definition, error) {
	d := *whole
	if Compressed(whole) || len(d.Spec.Versions) == 0 {
		return &d, nil
	}
	applied := d.Annotations[corev1.LastAppliedConfigAnnotation]
	if applied != "" {
		d.Annotations = maps.Clone(d.Annotations)
		delete(d.Annotations, corev1.LastAppliedConfigAnnotation)
	}
	var schemas apiextensionsv1.CustomResourceDefinitionSpec
	d.Spec.Versions = slices.Clone(d.Spec.Versions)
	for i, v := range d.Spec.Versions {
		schemas.Versions = append(schemas.Versions, apiextensionsv1.CustomResourceDefinitionVersion{Schema: v.Schema})
		d.Spec.Versions[i].Schema = nil
	}
	size := schemas.Size()
	plain := append(appendSized(nil, applied), make([]byte, size)...)
	if len(plain) > maxDefinition {
		return nil, apierrors.NewRequestEntityTooLargeError("the schemas are too large; split the CRD into smaller ones")
	}
	if _, err := schemas.MarshalToSizedBuffer(plain[len(plain)-size:]); err != nil {
		return nil, err
	}
	z := compressors.Get().(*zstd.Encoder)
	defer compressors.Put(z)
	d.Spec.Versions[0].Schema = &apiextensionsv1.CustomResourceValidation{OpenAPIV3Schema: &apiextensionsv1.JSONSchemaProps{
		ID: compressedID, Example: &apiextensionsv1.JSON{Raw: z.EncodeAll(plain, nil)}}}
	return &d, nil
}

// decompress returns the complete metadata of a compressed CRD, and its encoded schemas. If the frame is damaged, it
// returns the error along with the stored metadata, which lacks the last applied configuration.
func decompress(d *definition) (meta metav1.ObjectMeta, schemas []byte, err error) {
	z := decompressors.Get().(*zstd.Decoder)
	defer decompressors.Put(z)
	plain, err := z.DecodeAll(frameOf(d).Raw, nil)
	if err != nil {
		return d.ObjectMeta, nil, err
	}
	meta = d.ObjectMeta
	// If plain is truncated, both parts are nil, and WholeDefinition reports the missing schemas.
	applied, schemas := cutSized(plain)
	if len(applied) > 0 {
		meta.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: string(applied)}
		maps.Copy(meta.Annotations, d.Annotations)
	}
	return meta, schemas, nil
}

// LimitedMeta returns the metadata that the size limit on annotations applies to. For a CRD it leaves out kubectl's
// last-applied annotation, which compresses well, so that kubectl apply works for CRDs above 256 KiB.
func LimitedMeta(v fsm.Value) metav1.Object {
	d, ok := v.(*definition)
	if !ok {
		return v
	}
	meta := d.ObjectMeta
	meta.Annotations = maps.Clone(meta.Annotations)
	delete(meta.Annotations, corev1.LastAppliedConfigAnnotation)
	return &meta
}

// WholeMeta returns the complete metadata of a compressed CRD, without the cost of decoding its schemas.
func WholeMeta(v fsm.Value) metav1.ObjectMeta {
	meta, _, _ := decompress(v.(*definition)) // a damaged frame only loses one annotation here; WholeDefinition reports the error
	return meta
}

// WholeDefinition returns a stored CRD with its schemas decompressed. Callers must not change the result, and should not
// keep it, because it is large.
func WholeDefinition(v fsm.Value) (*apiextensionsv1.CustomResourceDefinition, error) {
	d := *v.(*definition)
	if !Compressed(v) {
		return &d, nil
	}
	meta, data, err := decompress(&d)
	if err != nil {
		return nil, fmt.Errorf("read the schemas of %s: %w", d.Name, err)
	}
	var schemas apiextensionsv1.CustomResourceDefinitionSpec
	if err := schemas.Unmarshal(data); err != nil {
		return nil, fmt.Errorf("read the schemas of %s: %w", d.Name, err)
	}
	if len(schemas.Versions) != len(d.Spec.Versions) {
		return nil, fmt.Errorf("read the schemas of %s: they do not match the versions", d.Name)
	}

	d.ObjectMeta = meta
	d.Spec.Versions = slices.Clone(d.Spec.Versions)
	for i, version := range schemas.Versions {
		d.Spec.Versions[i].Schema = version.Schema
	}
	return &d, nil
}
