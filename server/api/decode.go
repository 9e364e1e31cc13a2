package api

import (
	"bytes"
	"encoding/json"
	"mime"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/server/kinds"
)

// protoMessage is implemented by the generated types that can be decoded from protobuf.
type protoMessage interface{ Unmarshal([]byte) error }

// decodeBody reads the request's body into obj, which must be of type gvk. Unknown and duplicate fields are rejected,
// reported as warnings or ignored, depending on the fieldValidation parameter.
func (r *request) decodeBody(obj runtime.Object, gvk schema.GroupVersionKind) error {
	media := r.http.Header.Get("Content-Type")
	if media != "" {
		parsed, _, err := mime.ParseMediaType(media)
		if err != nil {
			return errMediaType(acceptedTypes)
		}
		media = parsed
	}
	directive, err := r.fieldValidation()
	if err != nil {
		return err
	}
	var strict []error
	switch media {
	case typeProtobuf:
		if _, custom := obj.(*kinds.CustomObject); custom {
			return errMediaType(typeJSON + ", " + typeYAML)
		}
		if recursive(r.kind) && protobufDeeper(bytes.TrimPrefix(r.body, []byte(protobufMagic)), maxNesting) {
			return errNesting()
		}
		err = decodeProtobuf(r.body, obj, gvk)
	case typeYAML:
		strict, err = decodeYAML(r.kind, r.body, obj, gvk)
	case typeJSON, "*/*", "":
		strict, err = decodeJSON(r.kind, r.body, obj, gvk)
	default:
		return errMediaType(acceptedTypes)
	}
	if err == nil && len(strict) > 0 && directive == metav1.FieldValidationStrict {
		err = runtime.NewStrictDecodingError(strict)
	}
	if err != nil {
		return cannotDecode(gvk, err)
	}
	r.warn(directive, strict)
	obj.GetObjectKind().SetGroupVersionKind(gvk)
	return nil
}

func (r *request) warn(directive string, strict []error) {
	if directive != metav1.FieldValidationWarn {
		return
	}
	for _, e := range strict {
		r.warnings = append(r.warnings, e.Error())
	}
}

func cannotDecode(gvk schema.GroupVersionKind, err error) error {
	return badRequest("%s in version %q cannot be handled as a %s: %v", gvk.Kind, gvk.Version, gvk.Kind, err)
}

// decodeJSON decodes data into obj. strict lists the unknown and duplicate fields, and err is a fatal error.
func decodeJSON(k *kinds.Kind, data []byte, obj runtime.Object, gvk schema.GroupVersionKind) (strict []error, err error) {
	if err := checkNesting(k, data); err != nil {
		return nil, err
	}
	if custom, ok := obj.(*kinds.CustomObject); ok {
		return decodeCustom(data, custom, k)
	}
	strict, err = kjson.UnmarshalStrict(data, obj)
	if t, ok := obj.GetObjectKind().(*metav1.TypeMeta); ok && err == nil {
		return strict, sameType(*t, gvk)
	}
	if typeErr := checkType(data, gvk); typeErr != nil { // a wrong type explains the failure better
		return nil, typeErr
	}
	return strict, err
}

func decodeYAML(k *kinds.Kind, data []byte, obj runtime.Object, gvk schema.GroupVersionKind) (strict []error, err error) {
	converted, err := yaml.YAMLToJSON(data)
	if err != nil {
		return nil, err
	}
	if strict, err = decodeJSON(k, converted, obj, gvk); err != nil {
		return nil, err
	}
	if _, err := yaml.YAMLToJSONStrict(data); err != nil { // finds duplicate keys, which the JSON has lost
		strict = append([]error{err}, strict...)
	}
	return strict, nil
}

func decodeProtobuf(data []byte, obj any, gvk schema.GroupVersionKind) error {
	m, ok := obj.(protoMessage)
	if !ok {
		return errMediaType(typeJSON + ", " + typeYAML)
	}
	raw, ok := bytes.CutPrefix(data, []byte(protobufMagic))
	if !ok {
		return badRequest("the body does not start with the Kubernetes protobuf prefix")
	}
	var u runtime.Unknown
	if err := u.Unmarshal(raw); err != nil {
		return err
	}
	if err := sameType(metav1.TypeMeta{APIVersion: u.APIVersion, Kind: u.Kind}, gvk); err != nil {
		return err
	}
	return m.Unmarshal(u.Raw)
}

// checkType compares the apiVersion and kind in a JSON object, if it has them, with the URL's.
func checkType(data []byte, gvk schema.GroupVersionKind) error {
	if len(bytes.TrimSpace(data)) == 0 {
		return badRequest("the request has no body")
	}
	var t metav1.TypeMeta
	if err := json.Unmarshal(data, &t); err != nil {
		return err
	}
	return sameType(t, gvk)
}

func sameType(t metav1.TypeMeta, gvk schema.GroupVersionKind) error {
	if t.APIVersion != "" && t.APIVersion != gvk.GroupVersion().String() {
		return badRequest("the API version in the data (%s) does not match the expected API version (%s)",
			t.APIVersion, gvk.GroupVersion())
	}
	if t.Kind != "" && t.Kind != gvk.Kind {
		return badRequest("the kind in the data (%s) does not match the expected kind (%s)", t.Kind, gvk.Kind)
	}
	return nil
}
