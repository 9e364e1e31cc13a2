package api

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/objects/writepath"
)

// maxAttempts bounds how often one write is tried against concurrent ones before the client gets a conflict.
const maxAttempts = 16

// writer carries out writes on the leader.
type writer struct {
	kinds    *kinds.Registry
	store    *storage.Store
	admitter admitter
	proposer proposer
	// authz authorizes the verb create when an apply finds no object.
	authz  Authorizer
	fields *managedfields.Tracker
	now    func() time.Time
}

// carryOutVerb is one attempt at the write that r asks for.
func (wr *writer) carryOutVerb(ctx context.Context, r *request) (response, error) {
	switch {
	case r.sub != nil && r.sub.Evicts:
		return evict(ctx, wr, r)
	case r.sub != nil && r.info.Verb == "create":
		return wr.createSub(ctx, r)
	case r.info.Verb == "create":
		return wr.create(ctx, r)
	case r.info.Verb == "update":
		return wr.update(ctx, r)
	case r.info.Verb == "patch":
		return wr.patch(ctx, r)
	case r.info.Verb == "delete":
		return wr.delete(ctx, r)
	}
	return wr.deleteCollection(ctx, r)
}

// change is one object's next state, computed from the stored one.
type change struct {
	// object is the next state, which must not be shared. If it is nil, the stored object stays as it is.
	object fsm.Value
	// old is the stored object in the version of the URL. planChange sets it.
	old fsm.Value
	// remove deletes the object; object, if set, is the last state that watchers see.
	remove bool
	// operation is passed to admission.
	operation admission.Operation
	// validate returns the errors of object after admission. May be nil.
	validate validator
}

// outcome is the result of modify.
type outcome struct {
	object  *fsm.Object
	removed bool
}

// modify reads the object, lets plan compute its next state, and proposes that state under a precondition on the revision.
// After a conflict it starts over. If a stale view may have caused plan's error, modify calls Linearize and tries once more.
func (wr *writer) modify(ctx context.Context, r *request, key fsm.Key, dry bool, plan func(old *fsm.Object) (change, error)) (outcome, error) {
	linearized := false
	for range maxAttempts {
		view := wr.store.View()
		c, old, err := planChange(ctx, view, r, key, plan)
		if mayBeStale(err) && !linearized {
			if err := wr.store.Linearize(ctx); err != nil {
				return outcome{}, err
			}
			linearized = true
			continue
		}
		if err != nil {
			return outcome{}, err
		}
		done, retry, err := wr.carryOut(ctx, r, view, old, c, dry)
		if err != nil || !retry {
			return done, err
		}
	}
	return outcome{}, writepath.Modified(r.kind, key.Name)
}

// planChange reads the object from v and passes it to plan, in the version of the URL. It also returns the object as it is
// stored.
func planChange(ctx context.Context, v fsm.View, r *request, key fsm.Key, plan func(*fsm.Object) (change, error)) (change, *fsm.Object, error) {
	old, ok := v.Get(key)
	if !ok {
		return change{}, nil, apierrors.NewNotFound(r.resource(), key.Name)
	}
	shown, err := r.kind.Convert(ctx, old.Value)
	if err != nil {
		return change{}, nil, err
	}
	c, err := plan(&fsm.Object{Key: old.Key, Revision: old.Revision, Value: shown})
	c.old = shown
	return c, old, err
}

// mayBeStale reports whether an error may come from a view that lags behind.
func mayBeStale(err error) bool {
	return err != nil && (apierrors.IsNotFound(err) || apierrors.IsConflict(err))
}

// carryOut admits, validates and proposes one planned change. It asks for a retry if the object has changed since it was
// read.
func (wr *writer) carryOut(ctx context.Context, r *request, v fsm.View, old *fsm.Object, c change, dry bool) (done outcome, retry bool, err error) {
	if c.object == nil && !c.remove {
		return outcome{object: old}, false, nil
	}

	a := r.attributes(c.operation, old.Key, v, dry)
	a.Object = c.object
	a.Old = c.old
	if c.operation == admission.Delete {
		a.Object = nil
	}
	result := admission.Abandoned
	defer func() { a.Decide(result) }()
	if err := wr.admitter.admit(ctx, r, a, c.validate); err != nil {
		return outcome{}, false, err
	}
	if a.Mutated { // the finalizers may have changed
		c.remove = writepath.Removable(c.object)
	}
	if err := wr.keepConfig(ctx, r, a, old, c.remove); err != nil {
		return outcome{}, false, err
	}
	if dry {
		return outcome{object: preview(old, c.object), removed: c.remove}, false, nil
	}

	if c.object, err = r.kind.ForStorage(ctx, c.object); err != nil {
		return outcome{}, false, err
	}
	op, err := opOf(r, old, c)
	if err != nil {
		return outcome{}, false, err
	}
	if err := keepTimes(r.kind, &op, old, c.object); err != nil {
		return outcome{}, false, err
	}
	if op.Verb == fsm.Update && bytes.Equal(op.Raw, old.Raw) {
		return wr.unchanged(ctx, old)
	}

	op.IfTerm = a.Term
	res, err := wr.proposer.propose(ctx, r, op)
	result = outcomeOf(res, err)
	switch {
	case err != nil:
		return outcome{}, false, err
	case errors.Is(res.Err, fsm.ErrConflict), errors.Is(res.Err, fsm.ErrNotFound):
		return outcome{}, true, nil
	case res.Err != nil:
		return outcome{}, false, res.Err
	}
	kinds.NoteWritten(c.object, res.Object.Value)
	return outcome{object: res.Object, removed: c.remove}, false, nil
}

// unchanged completes a write that changes nothing, without writing to the log. It asks for a retry unless old is still
// the newest revision.
func (wr *writer) unchanged(ctx context.Context, old *fsm.Object) (done outcome, retry bool, err error) {
	if err := wr.store.Linearize(ctx); err != nil {
		return outcome{}, false, err
	}
	now, ok := wr.store.View().Get(old.Key)
	if !ok || now.Revision != old.Revision {
		return outcome{}, true, nil
	}
	return outcome{object: now}, false, nil
}

// opOf converts a change to an op for the log.
func opOf(r *request, old *fsm.Object, c change) (fsm.Op, error) {
	if c.remove {
		return writepath.DeleteOp(r.kind, old, c.object)
	}
	return writepath.UpdateOp(r.kind, old, c.object)
}

// preview returns the object that a dry run answers with. old may be nil.
func preview(old *fsm.Object, v fsm.Value) *fsm.Object {
	if v == nil {
		return old
	}
	o := &fsm.Object{Value: v}
	if old != nil {
		o.Key = old.Key
		o.Revision = old.Revision
		v.SetResourceVersion(strconv.FormatUint(old.Revision, 10))
	}
	return o
}
