package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/google/uuid"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/writepath"
)

// configuration is the request of a server-side apply.
type configuration struct {
	// content is the client's body. It is copied for each attempt, as merging may change it.
	content map[string]any
	manager string
	force   bool
}

// apply merges a configuration into the object or its subresource. If the object does not exist, apply creates it.
func (wr *writer) apply(ctx context.Context, r *request, dry bool) (response, error) {
	config, err := readConfiguration(r)
	if err != nil {
		return response{}, err
	}
	for range maxAttempts {
		done, err := wr.modify(ctx, r, r.key(), dry, func(old *fsm.Object) (change, error) {
			body, err := wr.merged(r, old, config)
			if err != nil {
				return change{}, err
			}
			return planReplacement(r, old, body, applied)
		})
		if err == nil {
			return r.answer(http.StatusOK, done.object)
		}
		_, exists := wr.store.View().Get(r.key())
		needsCreate := apierrors.IsNotFound(err) && !exists && r.sub == nil
		if !needsCreate {
			return response{}, err
		}
		res, err := wr.applyNew(ctx, r, config, dry)
		// If another client has just created the object, the next round merges into it. Any other result is final.
		if !apierrors.IsAlreadyExists(err) {
			return res, err
		}
	}
	return response{}, writepath.Modified(r.kind, r.info.Name)
}

// readConfiguration reads the body and the options of an apply.
func readConfiguration(r *request) (configuration, error) {
	options, err := patchOptions(r, types.ApplyYAMLPatchType)
	if err != nil {
		return configuration{}, err
	}
	directive, err := r.fieldValidation()
	if err != nil {
		return configuration{}, err
	}
	c := configuration{manager: options.FieldManager, force: options.Force != nil && *options.Force}
	if json.Valid(r.body) { // kubectl and client-go send JSON, and parsing it as YAML would take ten times as long
		if err := checkNesting(r.kind, r.body); err != nil {
			return c, err
		}
		strict, err := kjson.UnmarshalStrict(r.body, &c.content)
		if err == nil && len(strict) == 0 && c.content != nil {
			return c, nil
		}
		c.content = nil // the YAML parser below produces the error message
	}
	c.content, err = decodeYAMLObject(r)
	if err != nil {
		return c, badRequest("error decoding patch: %v", err)
	}
	if strict := yaml.UnmarshalStrict(r.body, &map[string]any{}); strict != nil { // unknown fields are always rejected, later
		if directive == metav1.FieldValidationStrict {
			return c, badRequest("error strict decoding patch: %v", strict)
		}
		r.warn(directive, []error{strict})
	}
	return c, nil
}

// decodeYAMLObject decodes the request's body, which must be a YAML object.
func decodeYAMLObject(r *request) (map[string]any, error) {
	data, err := yaml.YAMLToJSON(r.body)
	if err != nil {
		return nil, fmt.Errorf("error converting YAML to JSON: %w", err)
	}
	if err := checkNesting(r.kind, data); err != nil {
		return nil, err
	}
	var content map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(data, &content); err != nil {
		return nil, err
	}
	if content == nil {
		return nil, errors.New("the patch is not an object")
	}
	return content, nil
}

// merged returns the body that a PUT of the merged object would have. The body has the managedFields of the whole object.
func (wr *writer) merged(r *request, old *fsm.Object, config configuration) (runtime.Object, error) {
	u := &unstructured.Unstructured{Object: runtime.DeepCopyJSON(config.content)}
	if r.sub == nil || r.sub.GVK == r.kind.GVK {
		obj, err := wr.fields.Apply(r.kind, r.info.Subresource, old.Value, u, config.manager, config.force)
		return obj, mergeError(err)
	}
	before, err := r.sub.Get(old.Value)
	if err != nil {
		return nil, err
	}
	live, ok := before.(*autoscalingv1.Scale)
	if !ok {
		return nil, errMethod(r.resource(), "apply")
	}
	scale, entries, err := wr.fields.ApplyScale(r.kind, old.Value, live, u, config.manager, config.force)
	if err != nil {
		return nil, mergeError(err)
	}
	scale.ManagedFields = entries
	return scale, nil
}

// mergeError passes on an error that has a Status. Any other error is about the configuration, and becomes a 500 as in
// Kubernetes.
func mergeError(err error) error {
	var status apierrors.APIStatus
	if err == nil || errors.As(err, &status) {
		return err
	}
	return statusError(http.StatusInternalServerError, metav1.StatusReasonUnknown, "%v", err)
}

// applyNew creates the object that a configuration describes.
func (wr *writer) applyNew(ctx context.Context, r *request, config configuration, dry bool) (response, error) {
	if err := mayCreate(ctx, wr.authz, r); err != nil {
		return response{}, err
	}
	u := &unstructured.Unstructured{Object: runtime.DeepCopyJSON(config.content)}
	obj, err := wr.fields.Apply(r.kind, "", nil, u, config.manager, config.force)
	if err != nil {
		return response{}, mergeError(err)
	}
	if uid := obj.GetUID(); uid != "" {
		return response{}, apierrors.NewConflict(r.resource(), r.info.Name, fmt.Errorf(
			"uid mismatch: the provided object specified uid %s, and no existing object was found", uid))
	}
	if err := checkNameMatchesURL(r, obj); err != nil {
		return response{}, err
	}
	if err := r.matchNamespace(obj); err != nil {
		return response{}, err
	}
	writepath.BeforeCreate(r.kind, obj, types.UID(uuid.NewString()), wr.now(), nil) // Apply has set managedFields
	return wr.createOne(ctx, r, obj, dry)
}

// mayCreate checks that the client has permission to create, when its apply or update would create the object.
func mayCreate(ctx context.Context, authz Authorizer, r *request) error {
	creates := r.info
	creates.Verb = "create"
	if ok, reason := authz.Authorize(ctx, creates.attributes(r.user)); !ok {
		return errForbidden(creates.attributes(r.user), reason)
	}
	return nil
}

// checkNameMatchesURL checks that a new object has the name in the URL. An apply or update never generates a name.
func checkNameMatchesURL(r *request, obj fsm.Value) error {
	switch name := obj.GetName(); name {
	case r.info.Name:
		return nil
	case "":
		return badRequest("the name of the object (%s based on URL) was undeterminable: name must be provided", r.info.Name)
	default:
		return badRequest("the name of the object (%s) does not match the name on the URL (%s)", name, r.info.Name)
	}
}
