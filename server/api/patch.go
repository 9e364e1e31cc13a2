package api

import (
	"context"
	"encoding/json"
	"mime"
	"net/http"
	"reflect"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// maxPatchOps is Kubernetes' limit on the operations of a JSON patch.
const maxPatchOps = 10000

func init() {
	// The library's only way to bound the growth by copy operations; the limit is Kubernetes'.
	jsonpatch.AccumulatedCopySizeLimit = maxBody
}

// patcher computes a patched document. sample is an object of the same type, which supplies the merge keys of lists.
type patcher func(original []byte, sample runtime.Object) ([]byte, error)

// patch applies a patch to an object or its subresource.
func (wr *writer) patch(ctx context.Context, r *request) (response, error) {
	dry, err := dryRun(r.query["dryRun"])
	if err != nil {
		return response{}, err
	}
	if isApply(r.http) {
		return wr.apply(ctx, r, dry)
	}
	apply, err := r.patcher()
	if err != nil {
		return response{}, err
	}
	options, err := patchOptions(r, types.MergePatchType)
	if err != nil {
		return response{}, err
	}
	directive, err := r.fieldValidation()
	if err != nil {
		return response{}, err
	}
	done, err := wr.modify(ctx, r, r.key(), dry, func(old *fsm.Object) (change, error) {
		body, err := r.patched(old, apply, directive)
		if err != nil {
			return change{}, err
		}
		return planReplacement(r, old, body, wr.updates(r, managerOf(r, options.FieldManager)))
	})
	if err != nil {
		return response{}, err
	}
	return r.answer(http.StatusOK, done.object)
}

func (r *request) patcher() (patcher, error) {
	media, _, err := mime.ParseMediaType(r.http.Header.Get("Content-Type"))
	if err != nil {
		return nil, errMediaType(patchTypes)
	}
	if err := checkNesting(r.kind, r.body); err != nil {
		return nil, err
	}
	if t := types.PatchType(media); r.kind.Custom != nil && t != types.JSONPatchType && t != types.MergePatchType {
		return nil, errMediaType(customPatchTypes)
	}
	switch types.PatchType(media) {
	case types.JSONPatchType:
		return jsonPatcher(r.body)
	case types.MergePatchType:
		if err := checkIsObject(r.body); err != nil {
			return nil, err
		}
		return func(original []byte, _ runtime.Object) ([]byte, error) {
			return orBadRequest(mergePatch(original, r.body))
		}, nil
	case types.StrategicMergePatchType:
		if err := checkIsObject(r.body); err != nil {
			return nil, err
		}
		return func(original []byte, sample runtime.Object) ([]byte, error) {
			return orBadRequest(strategicpatch.StrategicMergePatch(original, r.body, sample))
		}, nil
	}
	return nil, errMediaType(patchTypes)
}

const patchTypes = string(types.JSONPatchType) + ", " + string(types.MergePatchType) + ", " +
	string(types.StrategicMergePatchType) + ", " + string(types.ApplyYAMLPatchType)

// customPatchTypes has no strategic merge, which reads the tags of a Go type.
const customPatchTypes = string(types.JSONPatchType) + ", " + string(types.MergePatchType) + ", " + string(types.ApplyYAMLPatchType)

func jsonPatcher(body []byte) (patcher, error) {
	patch, err := jsonpatch.DecodePatch(body)
	if err != nil {
		return nil, badRequest("error decoding patch: %v", err)
	}
	if len(patch) > maxPatchOps {
		return nil, apierrors.NewRequestEntityTooLargeError(
			"The allowed maximum operations in a JSON patch is 10000: split the patch")
	}
	return func(original []byte, _ runtime.Object) ([]byte, error) {
		return orUnprocessable(patch.Apply(original))
	}, nil
}

func checkIsObject(body []byte) error {
	var m map[string]json.RawMessage
	if err := json.Unmarshal(body, &m); err != nil {
		return badRequest("error decoding patch: %v", err)
	}
	return nil
}

// orBadRequest turns the error of a merging patch into a 400.
func orBadRequest(data []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, badRequest("error applying patch: %v", err)
	}
	return data, nil
}

// orUnprocessable turns the error of a JSON patch that does not fit the object into a 422.
func orUnprocessable(data []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, statusError(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid, "the patch cannot be applied: %v", err)
	}
	return data, nil
}

// isJSONPatch reports whether a patch is a JSON patch, which can read any part of the object.
func isJSONPatch(r *request) bool {
	media, _, err := mime.ParseMediaType(r.http.Header.Get("Content-Type"))
	return err == nil && types.PatchType(media) == types.JSONPatchType
}

// withoutManagedEntries returns obj, or a shallow copy without its managedFields. The merging patches replace
// managedFields as a whole, so the old entries do not affect the result. Leaving them out saves much encoding and
// decoding.
func withoutManagedEntries(obj runtime.Object) runtime.Object {
	m, ok := obj.(metav1.Object)
	if !ok || len(m.GetManagedFields()) == 0 {
		return obj
	}
	from := reflect.ValueOf(obj).Elem()
	to := reflect.New(from.Type())
	to.Elem().Set(from)
	bare, ok := to.Interface().(runtime.Object)
	if !ok {
		return obj
	}
	bare.(metav1.Object).SetManagedFields(nil)
	return bare
}

// patched returns the body that a put of the patched object would have.
func (r *request) patched(old *fsm.Object, apply patcher, directive string) (runtime.Object, error) {
	from := runtime.Object(old.Value)
	if r.sub != nil && r.sub.Get != nil {
		var err error
		if from, err = r.sub.Get(old.Value); err != nil {
			return nil, err
		}
	}
	if !isJSONPatch(r) {
		from = withoutManagedEntries(from)
	}
	original, err := json.Marshal(from)
	if err != nil {
		return nil, apierrors.NewInternalError(err)
	}
	body := r.newBody()
	gvk := r.bodyGVK()
	data, err := apply(original, body)
	if err != nil {
		return nil, err
	}
	if len(data) > maxBody {
		return nil, apierrors.NewRequestEntityTooLargeError("the patched object is larger than 3 MiB")
	}
	strict, err := decodeJSON(r.kind, data, body, gvk)
	if apierrors.IsBadRequest(err) {
		return nil, err
	}
	if err == nil && len(strict) > 0 && directive == metav1.FieldValidationStrict {
		err = runtime.NewStrictDecodingError(strict)
	}
	if err != nil {
		return nil, apierrors.NewInvalid(schema.GroupKind{}, "",
			field.ErrorList{field.Invalid(field.NewPath("patch"), string(r.body), err.Error())})
	}
	r.warnings = nil // drop those of an earlier attempt
	r.warn(directive, strict)
	body.GetObjectKind().SetGroupVersionKind(gvk)
	return body, nil
}
