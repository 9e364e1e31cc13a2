package api

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"strconv"

	"github.com/google/uuid"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/objects/writepath"
)

// As in Kubernetes, a generated name ends in five letters and digits. The base is truncated to leave room for them.
const (
	suffixLength     = 5
	maxGeneratedBase = 63 - suffixLength
	maxNameAttempts  = 8
)

// create stores a new object.
func (wr *writer) create(ctx context.Context, r *request) (response, error) {
	dry, err := dryRun(r.query["dryRun"])
	if err != nil {
		return response{}, err
	}
	sent := r.kind.New()
	if err := r.decodeBody(sent, r.kind.GVK); err != nil {
		return response{}, err
	}
	manager, err := fieldManager(r, "CreateOptions")
	if err != nil {
		return response{}, err
	}
	return wr.createSent(ctx, r, sent, manager, dry)
}

// createSent stores a new object as a client sent it.
func (wr *writer) createSent(ctx context.Context, r *request, sent fsm.Value, manager string, dry bool) (response, error) {
	if err := r.matchNamespace(sent); err != nil {
		return response{}, err
	}
	uid := types.UID(uuid.NewString())
	version := sent.GetResourceVersion()
	generated := sent.GetName() == "" && sent.GetGenerateName() != ""
	for try := range maxNameAttempts {
		obj := sent
		if generated { // if the name is taken, the next attempt needs the original body
			obj = sent.DeepCopyObject().(fsm.Value)
			base := obj.GetGenerateName()
			obj.SetName(base[:min(len(base), maxGeneratedBase)] + suffix(uid, try))
		}
		// If fields.Update fails, the object is created without managedFields.
		writepath.BeforeCreate(r.kind, obj, uid, wr.now(), func() { wr.fields.Update(r.kind, "", nil, obj, manager) })
		if version != "0" {
			obj.SetResourceVersion(version) // createOne rejects a resource version
		}
		res, err := wr.createOne(ctx, r, obj, dry)
		if generated && apierrors.IsAlreadyExists(err) {
			continue
		}
		return res, err
	}
	return response{}, apierrors.NewGenerateNameConflict(r.resource(), sent.GetGenerateName(), retrySeconds)
}

// suffix returns the end of a generated name. It is derived from the UID, which is random.
func suffix(uid types.UID, try int) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d", uid, try)
	return rand.SafeEncodeString(strconv.FormatUint(h.Sum64(), 36))[:suffixLength]
}

// matchNamespace sets the object's namespace to the URL's. It rejects an object from another namespace.
func (r *request) matchNamespace(obj fsm.Value) error {
	want := r.info.Namespace
	if !r.kind.Namespaced {
		want = ""
	}
	if ns := obj.GetNamespace(); r.kind.Namespaced && ns != "" && ns != want {
		return badRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	obj.SetNamespace(want)
	return nil
}

// createOne admits, validates and stores obj, which has passed BeforeCreate.
func (wr *writer) createOne(ctx context.Context, r *request, obj fsm.Value, dry bool) (response, error) {
	view := wr.store.View()
	key := r.kind.Key(obj.GetNamespace(), obj.GetName())
	if !r.user.Trusted && protected.Locked(key) { // the authorizer does not see the name of a new object
		asked := r.info.attributes(r.user)
		asked.Name = key.Name
		return response{}, errForbidden(asked, protected.Refusal)
	}
	if err := checkDefined(view, r.kind); err != nil {
		return response{}, err
	}

	a := r.attributes(admission.Create, key, view, dry)
	a.Object = obj
	hasResourceVersion := obj.GetResourceVersion() != "" // a mutation resets it
	result := admission.Abandoned
	defer func() { a.Decide(result) }()
	validate := func(k *kinds.Kind, obj, _ fsm.Value) error { return writepath.ValidateCreate(k, obj) }
	if err := wr.admitter.admit(ctx, r, a, validate); err != nil {
		return response{}, err
	}
	if hasResourceVersion { // checked late because admission errors come first, as in Kubernetes
		return response{}, badRequest("resourceVersion should not be set on objects to be created")
	}
	key.Name = obj.GetName() // a webhook may have changed it
	if dry {
		if _, exists := view.Get(key); exists {
			return response{}, apierrors.NewAlreadyExists(r.resource(), key.Name)
		}
		return response{code: http.StatusCreated, object: preview(nil, obj)}, nil
	}

	obj, err := r.kind.ForStorage(ctx, obj)
	if err != nil {
		return response{}, err
	}
	op, err := writepath.CreateOp(r.kind, obj)
	if err != nil {
		return response{}, err
	}
	op.IfTerm = a.Term
	res, err := wr.proposer.propose(ctx, r, op)
	result = outcomeOf(res, err)
	switch {
	case err != nil:
		return response{}, err
	case errors.Is(res.Err, fsm.ErrExists):
		return response{}, apierrors.NewAlreadyExists(r.resource(), key.Name)
	case res.Err != nil:
		return response{}, res.Err
	}
	kinds.NoteWritten(obj, res.Object.Value)
	return response{code: http.StatusCreated, object: res.Object}, nil
}
