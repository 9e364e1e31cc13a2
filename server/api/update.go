package api

import (
	"context"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/objects/writepath"
)

// secondPrecision is the precision of timestamps on the wire.
const secondPrecision = time.Second

// update replaces an object or its subresource.
func (wr *writer) update(ctx context.Context, r *request) (response, error) {
	dry, err := dryRun(r.query["dryRun"])
	if err != nil {
		return response{}, err
	}
	body := r.newBody()
	if err := r.decodeBody(body, r.bodyGVK()); err != nil {
		return response{}, err
	}
	manager, err := fieldManager(r, "UpdateOptions")
	if err != nil {
		return response{}, err
	}
	done, err := wr.modify(ctx, r, r.key(), dry, func(old *fsm.Object) (change, error) {
		if err := requireResourceVersion(r, body); err != nil {
			return change{}, err
		}
		return planReplacement(r, old, body.DeepCopyObject(), wr.updates(r, manager))
	})
	// Some kinds create a missing object instead of returning NotFound, unless the client sent a resource version.
	if r.kind.CreateOnUpdate && r.sub == nil && apierrors.IsNotFound(err) {
		if sent, ok := body.(fsm.Value); ok && sent.GetResourceVersion() == "" {
			return createOnUpdate(ctx, wr, r, sent, manager, dry)
		}
	}
	if err != nil {
		return response{}, err
	}
	return r.answer(http.StatusOK, done.object)
}

// createOnUpdate creates the object that an update has not found.
func createOnUpdate(ctx context.Context, wr *writer, r *request, sent fsm.Value, manager string, dry bool) (response, error) {
	if err := mayCreate(ctx, wr.authz, r); err != nil {
		return response{}, err
	}
	if err := checkNameMatchesURL(r, sent); err != nil {
		return response{}, err
	}
	return wr.createSent(ctx, r, sent, manager, dry)
}

// requireResourceVersion rejects a PUT without a resourceVersion for a kind that requires one. A patch needs none, because
// it applies to the current object.
func requireResourceVersion(r *request, body runtime.Object) error {
	m, ok := body.(metav1.Object)
	if !ok || !r.kind.RequiresResourceVersion || r.bodyGVK() != r.kind.GVK || m.GetResourceVersion() != "" {
		return nil
	}
	return apierrors.NewInvalid(r.kind.GVK.GroupKind(), r.info.Name, field.ErrorList{
		field.Invalid(field.NewPath("metadata", "resourceVersion"), 0, "must be specified for an update")})
}

// newBody returns an empty object of the type that the body has.
func (r *request) newBody() runtime.Object {
	if r.sub != nil {
		return r.sub.New()
	}
	return r.kind.New()
}

// planReplacement plans the change from old to body. It may change body.
func planReplacement(r *request, old *fsm.Object, body runtime.Object, track trackFields) (change, error) {
	m, ok := body.(metav1.Object)
	if !ok {
		return change{}, badRequest("a body of type %T cannot be used for an update", body)
	}
	if err := r.matches(m, old); err != nil {
		return change{}, err
	}
	if r.sub != nil {
		return planSubresourceUpdate(r, old, body, track)
	}
	obj := body.(fsm.Value)
	if err := r.matchNamespace(obj); err != nil {
		return change{}, err
	}
	if err := writepath.BeforeUpdate(r.kind, obj, old.Value, func() error { return track(old.Value, obj, body) }); err != nil {
		return change{}, err
	}
	return change{object: obj, remove: writepath.Removable(obj), operation: admission.Update, validate: writepath.ValidateUpdate}, nil
}

// planSubresourceUpdate lets the subresource change a copy of the stored object. The subresource validates its own changes.
func planSubresourceUpdate(r *request, old *fsm.Object, body runtime.Object, track trackFields) (change, error) {
	obj := old.Value.DeepCopyObject().(fsm.Value)
	if m, ok := body.(metav1.Object); ok && r.sub.Meta != nil {
		r.sub.Meta(obj, m)
	}
	if errs := r.sub.Update(obj, body); len(errs) > 0 {
		return change{}, apierrors.NewInvalid(r.sub.GVK.GroupKind(), old.Name, errs)
	}
	if err := track(old.Value, obj, body); err != nil {
		return change{}, err
	}
	return change{object: obj, remove: writepath.Removable(obj), operation: admission.Update, validate: writepath.ValidateSubresource(r.sub)}, nil
}

// matches checks name, UID and resource version of a body against the stored object.
func (r *request) matches(m metav1.Object, old *fsm.Object) error {
	switch name := m.GetName(); {
	case name == "":
		m.SetName(old.Name)
	case name != old.Name:
		return badRequest("the name of the object (%s) does not match the name on the URL (%s)", name, old.Name)
	}
	if m.GetResourceVersion() == "0" && !r.kind.RequiresResourceVersion { // as in Kubernetes, 0 makes the update unconditional
		m.SetResourceVersion("")
	}
	return writepath.CheckPreconditions(r.kind, old.Value, m.GetUID(), m.GetResourceVersion())
}
