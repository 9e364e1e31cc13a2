package plan

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"

	registrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/util/strategicpatch"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/diff"
)

// maxManifest is the API's limit on a body, in bytes.
const maxManifest = 3 << 20

// applier sends the requests of kubectl apply to the API of a fork.
type applier struct {
	api     http.Handler
	kinds   *kinds.Registry
	request holtapi.PlanRequest
	spend   func(bytes int)
	// created has the paths of the objects that create has planned.
	created map[string]bool
}

// fixedUser authenticates every request as the user of the plan.
type fixedUser auth.User

func (u fixedUser) Authenticate(*http.Request) (auth.User, error) { return auth.User(u), nil }

func newApplier(p Parts, log *Log, user auth.User, req holtapi.PlanRequest) (*applier, error) {
	handler, err := api.New(api.Config{Kinds: p.Kinds, Store: storage.New(log.store, log, 0), Leadership: log, Auth: fixedUser(user),
		Authz: p.Authz, Admission: p.Admission, Fields: p.Fields})
	if err != nil {
		return nil, err
	}
	return &applier{api: handler, kinds: p.Kinds, request: req, spend: log.spend, created: map[string]bool{}}, nil
}

// results applies the request's objects one by one, and then its edit or its new objects.
func (a *applier) results(ctx context.Context) iter.Seq[holtapi.PlannedObject] {
	return func(yield func(holtapi.PlannedObject) bool) {
		for _, raw := range a.request.Objects {
			if !yield(a.apply(ctx, raw, a.write)) {
				return
			}
		}
		if a.request.Edit != nil {
			yield(a.edit(ctx, *a.request.Edit))
			return
		}
		if a.request.Create == "" {
			return
		}
		objects, err := decodeDocuments(a.request.Create)
		if err != nil {
			yield(holtapi.PlannedObject{Action: holtapi.ActionRefused, Reason: err.Error()})
		}
		for _, raw := range objects {
			if !yield(a.apply(ctx, raw, a.create)) {
				return
			}
		}
	}
}

// A writeFunc returns the object as the user reads it before and after the write. before is nil for a new object.
type writeFunc func(context.Context, *kinds.Kind, *unstructured.Unstructured, *holtapi.PlannedObject) (before, after []byte, err error)

// apply plans one manifest. It reports any failure in the result, as the action Refused with a reason.
func (a *applier) apply(ctx context.Context, raw []byte, write writeFunc) holtapi.PlannedObject {
	var u unstructured.Unstructured
	if len(raw) > maxManifest || u.UnmarshalJSON(raw) != nil {
		return holtapi.PlannedObject{Action: holtapi.ActionRefused, Reason: "a manifest must have an apiVersion and a kind, and must not exceed 3 MiB"}
	}
	o := holtapi.PlannedObject{Kind: u.GetKind(), Name: u.GetName(), Action: holtapi.ActionRefused}
	k := a.kinds.ByKind(u.GroupVersionKind())
	if k == nil {
		o.Reason = fmt.Sprintf("the cluster does not store this kind for apiVersion %q; put its CustomResourceDefinition earlier in the manifests", u.GetAPIVersion())
		return o
	}
	if k.Namespaced {
		o.Namespace = cmp.Or(u.GetNamespace(), a.request.Namespace, metav1.NamespaceDefault)
		if a.request.EnforceNamespace && o.Namespace != a.request.Namespace {
			o.Reason = "the object's namespace differs from --namespace; omit the flag"
			return o
		}
	}
	u.SetNamespace(o.Namespace)
	if o.Name == "" && u.GetGenerateName() != "" {
		o.Reason = "metadata.generateName is not supported here; set metadata.name, or use kubectl create"
		return o
	}
	if o.Name == "" || strings.ContainsAny(o.Namespace+o.Name, "/%") {
		o.Reason = "an object needs metadata.name, and the name and namespace must not contain '/' or '%'"
		return o
	}
	secret := k.StoredAs() == "secrets"
	before, after, err := write(ctx, k, &u, &o)
	if err == nil && before != nil {
		o.Fields, err = diff.Fields(before, after, secret)
		a.spend(len(o.Fields) * diff.MaxPath)
	}
	switch {
	case err != nil && secret:
		o.Reason = withoutValues(err)
	case err != nil:
		o.Reason = err.Error()
	case before == nil:
		o.Action = holtapi.ActionCreate
	case len(o.Fields) > 0:
		o.Action = holtapi.ActionChange
	default:
		o.Action = holtapi.ActionUnchanged
		o.Patch = nil
	}
	return o
}

// write is the writeFunc of kubectl apply.
func (a *applier) write(ctx context.Context, k *kinds.Kind, u *unstructured.Unstructured, o *holtapi.PlannedObject) (before, after []byte, err error) {
	collection := client.Path(k.GVR(), o.Namespace, "", "")
	location := url.URL{Path: collection + "/" + o.Name}
	// NotFound is not a failure. It leaves before nil, which means that the object will be created.
	before, err = a.send(ctx, http.MethodGet, location, "", nil, o)
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, nil, err
	}
	query := writeOptions(k, "kubectl-client-side-apply", o)
	method := http.MethodPatch
	contentType := types.ApplyYAMLPatchType
	body := []byte(nil)
	switch {
	case a.request.ServerSide:
		manager := cmp.Or(a.request.FieldManager, "kubectl")
		if before, err = a.prepare(ctx, location, query, before, manager); err != nil {
			return nil, nil, err
		}
		query.Set("fieldManager", manager)
		query.Set("force", fmt.Sprint(a.request.ForceConflicts))
		body, err = u.MarshalJSON()
	case before == nil:
		method = http.MethodPost
		contentType = "application/json"
		location.Path = collection
		u.SetResourceVersion("")
		body, err = withLastApplied(u)
	default:
		contentType, body, err = threeWayPatch(k, u, before)
	}
	if err != nil || string(body) == "{}" { // kubectl sends no empty patch
		return before, before, err
	}
	location.RawQuery = query.Encode()
	after, err = a.send(ctx, method, location, string(contentType), body, o)
	return before, after, err
}

// writeOptions returns the query of a write. A webhook configuration is written as a dry run, which keeps it out of the
// fork, and o gets a warning about that.
func writeOptions(k *kinds.Kind, manager string, o *holtapi.PlannedObject) url.Values {
	query := url.Values{"fieldManager": {manager}, "fieldValidation": {metav1.FieldValidationStrict}}
	if k.GVK.Group == registrationv1.GroupName && strings.HasSuffix(k.Resource, "webhookconfigurations") {
		query.Set("dryRun", metav1.DryRunAll)
		o.Warnings = append(o.Warnings, "the plan only calls the webhooks that are already configured in the cluster")
	}
	return query
}

// withLastApplied encodes the manifest with the annotation in which kubectl remembers it.
func withLastApplied(u *unstructured.Unstructured) ([]byte, error) {
	metadata, _ := u.Object["metadata"].(map[string]any) // the object has a name
	if metadata["annotations"] == nil {
		metadata["annotations"] = map[string]any{}
	}
	annotations, ok := metadata["annotations"].(map[string]any)
	if !ok {
		return nil, errors.New("metadata.annotations must be a map")
	}
	delete(annotations, corev1.LastAppliedConfigAnnotation)
	manifest, err := u.MarshalJSON()
	if err != nil {
		return nil, err
	}
	annotations[corev1.LastAppliedConfigAnnotation] = string(manifest)
	return u.MarshalJSON()
}

// threeWayPatch sets the manifest's fields, and removes the fields that only the last applied manifest had.
func threeWayPatch(k *kinds.Kind, u *unstructured.Unstructured, current []byte) (types.PatchType, []byte, error) {
	modified, err := withLastApplied(u)
	if err != nil {
		return "", nil, err
	}
	var stored metav1.PartialObjectMetadata
	if err := json.Unmarshal(current, &stored); err != nil {
		return "", nil, err
	}
	return patchOf(k, []byte(stored.Annotations[corev1.LastAppliedConfigAnnotation]), modified, current)
}

// patchOf returns the patch from current to modified. It removes only the fields that original has.
func patchOf(k *kinds.Kind, original, modified, current []byte) (types.PatchType, []byte, error) {
	if k.Custom != nil || k.StoredAs() == kinds.Definitions {
		patch, err := jsonmergepatch.CreateThreeWayJSONMergePatch(original, modified, current)
		return types.MergePatchType, patch, err
	}
	schema, err := strategicpatch.NewPatchMetaFromStruct(k.New())
	if err != nil {
		return "", nil, err
	}
	patch, err := strategicpatch.CreateThreeWayMergePatch(original, modified, current, schema, true)
	return types.StrategicMergePatchType, patch, err
}

// send returns the body of a successful response. It adds the warnings of a write to o.
func (a *applier) send(ctx context.Context, method string, location url.URL, contentType string, body []byte, o *holtapi.PlannedObject) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, location.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", contentType)
	w := &response{header: http.Header{}}
	a.api.ServeHTTP(w, r)
	a.spend(len(w.body))
	if method != http.MethodGet {
		warnings, _ := utilnet.ParseWarningHeaders(w.header.Values("Warning")) // the API has encoded them
		for _, warning := range warnings {
			o.Warnings = append(o.Warnings, warning.Text)
		}
	}
	if w.code < http.StatusMultipleChoices {
		return w.body, nil
	}
	failure := &apierrors.StatusError{}
	if err := json.Unmarshal(w.body, &failure.ErrStatus); err != nil {
		return nil, fmt.Errorf("decode the response with status %d: %w", w.code, err)
	}
	return nil, failure
}

// response is an http.ResponseWriter in memory.
type response struct {
	header http.Header
	code   int
	body   []byte
}

func (r *response) Header() http.Header { return r.header }

func (r *response) WriteHeader(code int) { r.code = code }

func (r *response) Write(b []byte) (int, error) {
	r.body = append(r.body, b...)
	return len(b), nil
}
