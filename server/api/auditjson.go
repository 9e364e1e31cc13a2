package api

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"mime"
	"net/http"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/server/kinds"
)

// sentJSON returns the body of the request as JSON, or nil if it cannot be decoded.
func sentJSON(r *request) json.RawMessage {
	return asJSON(r.http.Header.Get("Content-Type"), r.body, func(t metav1.TypeMeta) any {
		switch {
		case t.Kind == "DeleteOptions":
			return &metav1.DeleteOptions{}
		case r.sub != nil && t.Kind == r.sub.GVK.Kind:
			return r.sub.New()
		}
		return r.kind.New()
	})
}

// responseJSON returns the body of a response as JSON, or nil if it cannot be decoded. r may be nil.
func responseJSON(r *request, h http.Header, body []byte) json.RawMessage {
	if h.Get("Content-Encoding") == "gzip" {
		z, err := gzip.NewReader(bytes.NewReader(body))
		if err != nil {
			return nil
		}
		if body, err = io.ReadAll(io.LimitReader(z, maxRecorded)); err != nil {
			return nil
		}
	}
	return asJSON(h.Get("Content-Type"), body, func(t metav1.TypeMeta) any {
		switch {
		case t.Kind == "Status":
			return &metav1.Status{}
		case r == nil:
			return nil
		case r.sub != nil && t.Kind == r.sub.GVK.Kind:
			return r.sub.New()
		case t.Kind == string(shapePartial):
			return &metav1.PartialObjectMetadata{}
		case t.Kind == string(shapePartialList):
			return &metav1.PartialObjectMetadataList{}
		}
		return emptyObjectOrList(r.kind, t.Kind)
	})
}

func emptyObjectOrList(k *kinds.Kind, kind string) any {
	switch kind {
	case k.GVK.Kind:
		return k.New()
	case listGVK(k).Kind:
		return k.NewList()
	}
	return nil
}

// asJSON converts a body to JSON. For a protobuf body, newObject must return an empty object of the given type. It returns
// nil if the body cannot be converted.
func asJSON(media string, body []byte, newObject func(metav1.TypeMeta) any) json.RawMessage {
	// A media type that cannot be parsed is compared as it is.
	if parsed, _, err := mime.ParseMediaType(media); err == nil {
		media = parsed
	}
	switch media {
	case typeYAML, string(types.ApplyYAMLPatchType):
		data, err := yaml.YAMLToJSON(body)
		if err != nil {
			return nil
		}
		return data
	case typeProtobuf:
		return protobufAsJSON(body, newObject)
	}
	if len(body) == 0 || !json.Valid(body) {
		return nil
	}
	return body
}

// protobufAsJSON converts a protobuf body to JSON for the audit log. It returns nil if the body cannot be converted.
func protobufAsJSON(body []byte, newObject func(metav1.TypeMeta) any) json.RawMessage {
	raw, ok := bytes.CutPrefix(body, []byte(protobufMagic))
	var u runtime.Unknown
	if !ok || u.Unmarshal(raw) != nil {
		return nil
	}
	t := metav1.TypeMeta{Kind: u.Kind, APIVersion: u.APIVersion}
	obj := newObject(t)
	m, ok := obj.(protoMessage)
	if !ok || m.Unmarshal(u.Raw) != nil {
		return nil
	}
	if o, ok := obj.(runtime.Object); ok {
		o.GetObjectKind().SetGroupVersionKind(t.GroupVersionKind())
	}
	data, err := json.Marshal(obj)
	if err != nil {
		return nil
	}
	return data
}

// withoutManagedFields removes managedFields from an object, or from the items of a list. If the JSON cannot be decoded or
// encoded again, it is returned unchanged.
func withoutManagedFields(object json.RawMessage) json.RawMessage {
	var m map[string]any
	if json.Unmarshal(object, &m) != nil {
		return object
	}
	deleteManagedFields(m)
	items, _ := m["items"].([]any)
	for _, item := range items {
		if o, ok := item.(map[string]any); ok {
			deleteManagedFields(o)
		}
	}
	data, err := json.Marshal(m)
	if err != nil {
		return object
	}
	return data
}

func deleteManagedFields(object map[string]any) {
	if meta, ok := object["metadata"].(map[string]any); ok {
		delete(meta, "managedFields")
	}
}
