package writer

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/managedfields"
	"github.com/holt-project/holt/server/objects/writepath"
)

// manager is the field manager of all controllers. Other tools know this name.
const manager = "kube-controller-manager"

// Proposer puts ops into the Raft log and returns their results in order.
type Proposer interface {
	Propose(ctx context.Context, ops []fsm.Op) ([]fsm.Result, error)
}

// Writer implements controllers.Writer.
type Writer struct {
	kinds    *kinds.Registry
	view     func() fsm.View
	proposer Proposer
	admit    Admit
	fields   *managedfields.Tracker
	dynamic  admission.Dynamic // may be nil
	limits   admission.Step    // may be nil
}

// Admit runs admission for a new object, as for a client's request. It calls validate after the mutating steps. It always
// returns an attempt, even with an error, and the writer must then call Decide on it.
type Admit func(ctx context.Context, k *kinds.Kind, obj fsm.Value, validate func() error) (*admission.Attributes, error)

// AdmitBy runs the chain for the objects that control loops create.
func AdmitBy(chain admission.Chain, view func() fsm.View) Admit {
	return func(ctx context.Context, k *kinds.Kind, obj fsm.Value, validate func() error) (*admission.Attributes, error) {
		a := &admission.Attributes{User: admission.ControllerManager, Operation: admission.Create, Kind: k,
			Namespace: obj.GetNamespace(), Name: obj.GetName(), Object: obj, View: view()}
		if admission.ExemptForControllers(k) {
			return a, chain.Builtin().Run(ctx, a, validate)
		}
		return a, chain.Run(ctx, a, validate)
	}
}

// New returns a Writer.
func New(reg *kinds.Registry, view func() fsm.View, p Proposer, fields *managedfields.Tracker, admit Admit) *Writer {
	return &Writer{kinds: reg, view: view, proposer: p, admit: admit, fields: fields}
}

// Write applies the changes in as few proposals as the size limits allow, and then records the Events. An Event that
// describes a change is recorded only if that change succeeded. It returns one error for each change, which is nil on
// success.
func (w *Writer) Write(ctx context.Context, source string, changes []controllers.Change) []error {
	errs := make([]error, len(changes))
	now := metav1.NewTime(time.Now().Truncate(time.Second))
	if w.MayWait(changes) {
		w.writeConcurrently(ctx, changes, errs, now)
	} else {
		steps := make([]step, len(changes))
		all := writes(changes)
		for _, i := range all {
			steps[i], errs[i] = w.step(ctx, changes[i], now)
		}
		w.commit(ctx, all, steps, errs)
	}
	w.record(ctx, source, w.withRejectionEvents(changes, errs), errs, now)
	return errs
}

// writes returns the indexes of the changes that are not events.
func writes(changes []controllers.Change) (indexes []int) {
	for i, ch := range changes {
		if ch.Verb != controllers.Record {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// commit proposes the admitted steps at the indexes, and sets their errors.
func (w *Writer) commit(ctx context.Context, indexes []int, steps []step, errs []error) {
	var batch []step
	var at []int // for each step in batch, its index in steps
	for _, i := range indexes {
		if errs[i] == nil && !steps[i].undone {
			batch = append(batch, steps[i])
			at = append(at, i)
		}
	}
	for j, err := range w.propose(ctx, batch) {
		errs[at[j]] = err
	}
}

// step validates and admits one change, and converts it to an op for the log. Do not use the step on error.
func (w *Writer) step(ctx context.Context, ch controllers.Change, now metav1.Time) (step, error) {
	k := w.kinds.ByStore(ch.Resource)
	if k == nil {
		return step{}, fmt.Errorf("%w: %s", fsm.ErrUnknownResource, ch.Resource)
	}
	if ch.Verb == controllers.Create {
		return w.create(ctx, k, ch.Object, now)
	}
	stored, ok := w.view().Get(k.Key(ch.Object.GetNamespace(), ch.Object.GetName()))
	if !ok {
		return step{}, fsm.ErrNotFound
	}
	version := ch.Object.GetResourceVersion()
	unconditional := ch.Verb == controllers.Delete && version == ""
	if !unconditional && version != stored.Value.GetResourceVersion() {
		return step{}, fsm.ErrConflict
	}
	if ch.Verb == controllers.Rewrite {
		op, err := writepath.UpdateOp(k, stored, ch.Object)
		return step{op: op}, err
	}
	if ch.Verb != controllers.Delete {
		return w.update(ctx, k, stored, ch, now)
	}
	op, err := deleteOp(k, stored, ch, now)
	if err != nil {
		return step{}, err
	}
	if _, err := w.admitChange(ctx, k, ch.Verb, stored.Value, nil); err != nil {
		return step{}, err
	}
	return step{op: op}, nil
}

// create admits a new object and returns its step. admit returns an attempt even when it fails, and create abandons that
// attempt on any error, which releases what admission has reserved.
func (w *Writer) create(ctx context.Context, k *kinds.Kind, obj fsm.Value, now metav1.Time) (step, error) {
	writepath.BeforeCreate(k, obj, types.UID(uuid.NewString()), now.Time, nil)
	attempt, err := w.admit(ctx, k, obj, func() error { return writepath.ValidateDependent(w.kinds, w.view(), k, obj) })
	if err != nil {
		attempt.Decide(admission.Abandoned)
		return step{}, err
	}
	op, err := writepath.CreateOp(k, obj)
	if err != nil {
		attempt.Decide(admission.Abandoned)
		return step{}, err
	}
	op.IfTerm = attempt.Term
	return step{op: op, attempt: attempt}, nil
}

// update updates the object or one of its subresources. Taking the last finalizer off a terminating object removes it.
func (w *Writer) update(ctx context.Context, k *kinds.Kind, stored *fsm.Object, ch controllers.Change, now metav1.Time) (step, error) {
	old := stored.Value
	obj, err := w.applyChange(ctx, k, old, ch, now)
	if err != nil {
		return step{}, err
	}
	mutated := false
	if ch.Verb != controllers.Bind { // applyChange has admitted the binding
		mutated, err = w.admitChange(ctx, k, ch.Verb, old, obj)
		if err != nil {
			return step{}, err
		}
	}

	if writepath.Removable(obj) {
		op, err := writepath.DeleteOp(k, stored, nil)
		return step{op: op}, err
	}
	op, err := writepath.UpdateOp(k, stored, obj)
	if err != nil {
		return step{}, err
	}
	if mutated && bytes.Equal(op.Raw, stored.Raw) {
		return step{op: op, undone: true}, nil
	}
	attempt, err := w.limitGrowth(ctx, k, old, obj)
	if err != nil {
		return step{}, err
	}
	return step{op: op, attempt: attempt}, nil
}

// applyChange returns the object that results from an update, a subresource update or a binding. Do not use the object on
// error.
func (w *Writer) applyChange(ctx context.Context, k *kinds.Kind, old fsm.Value, ch controllers.Change, now metav1.Time) (fsm.Value, error) {
	switch ch.Verb {
	case controllers.UpdateStatus:
		return w.updateSubresource(k, "status", old, ch.Object)
	case controllers.Finalize:
		return w.updateSubresource(k, "finalize", old, ch.Object)
	case controllers.Bind:
		obj := old.DeepCopyObject().(fsm.Value)
		binding := bindingTo(ch.Object, now)
		if _, err := w.admitChange(ctx, k, ch.Verb, old, binding); err != nil {
			return nil, err
		}
		err := k.Subresources["binding"].Create(obj, binding)
		return obj, err
	}

	obj := ch.Object
	err := writepath.BeforeUpdate(k, obj, old, func() error {
		// If tracking fails, obj keeps the old managed fields, and the update goes on.
		w.trackFields(k, "", old, obj)
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = writepath.ValidateMetadata(k, obj, old)
	return obj, err
}

func (w *Writer) updateSubresource(k *kinds.Kind, name string, old, body fsm.Value) (fsm.Value, error) {
	obj := old.DeepCopyObject().(fsm.Value)
	if errs := k.Subresources[name].Update(obj, body); len(errs) > 0 {
		return nil, errs.ToAggregate()
	}
	w.trackFields(k, name, old, obj)
	return obj, nil
}

// trackFields updates managedFields if the object has any. Objects that controllers create have no managedFields, which
// keeps pods cheap.
func (w *Writer) trackFields(k *kinds.Kind, subresource string, old, obj fsm.Value) {
	if len(old.GetManagedFields()) > 0 {
		w.fields.Update(k, subresource, old, obj, manager)
	}
}

// bindingTo returns the Binding that an external scheduler would post. Its creation time becomes the time of the pod's
// condition.
func bindingTo(pod fsm.Value, now metav1.Time) *corev1.Binding {
	return &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Name: pod.GetName(), Namespace: pod.GetNamespace(), CreationTimestamp: now},
		Target:     corev1.ObjectReference{Kind: "Node", Name: pod.(*corev1.Pod).Spec.NodeName},
	}
}

// deleteOp deletes the planned object, so a condition or finalizer that the controller changed goes into the same write.
// Dependents are deleted in the background, also those of a Job, unless a finalizer selects another policy.
func deleteOp(k *kinds.Kind, stored *fsm.Object, ch controllers.Change, now metav1.Time) (fsm.Op, error) {
	var opts metav1.DeleteOptions
	if !writepath.HasPropagationFinalizer(ch.Object) {
		opts.PropagationPolicy = ptr.To(metav1.DeletePropagationBackground)
	}
	if ch.Force {
		opts.GracePeriodSeconds = ptr.To[int64](0)
	}
	d, err := writepath.BeforeDelete(k, ch.Object, &opts, now.Time)
	switch {
	case err != nil:
		return fsm.Op{}, err
	case d.Remove:
		return writepath.DeleteOp(k, stored, d.Object)
	}
	return writepath.UpdateOp(k, stored, d.Object)
}
