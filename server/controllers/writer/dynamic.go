package writer

import (
	"context"
	"slices"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// concurrentChanges is how many changes of one batch call webhooks concurrently.
const concurrentChanges = 32

// requests has the API request that each verb stands for.
var requests = map[controllers.Verb]struct {
	operation   admission.Operation
	subresource string
}{
	controllers.Create:       {admission.Create, ""},
	controllers.Update:       {admission.Update, ""},
	controllers.UpdateStatus: {admission.Update, "status"},
	controllers.Finalize:     {admission.Update, "finalize"},
	controllers.Bind:         {admission.Create, "binding"},
	controllers.Delete:       {admission.Delete, ""},
}

// WithDynamic returns a copy of the writer whose updates, bindings and deletions pass webhooks and policies.
// New objects pass them in Admit.
func (w *Writer) WithDynamic(d admission.Dynamic) *Writer {
	with := *w
	with.dynamic = d
	return &with
}

// MayWait implements controllers.SlowWriter.
func (w *Writer) MayWait(changes []controllers.Change) bool {
	if len(changes) == 0 || w.dynamic == nil || w.dynamic.Empty() {
		return false
	}
	return slices.ContainsFunc(changes, func(ch controllers.Change) bool {
		r, writes := requests[ch.Verb]
		k := w.kinds.ByStore(ch.Resource)
		return writes && k != nil && w.dynamic.MayCall(k, r.operation, r.subresource)
	})
}

// writeConcurrently admits a group of changes concurrently, proposes it in order, and moves on to the next group.
// Once a webhook has failed for a new object, later objects of that resource and namespace get the same error.
// Otherwise a large plan would wait for one timeout after the other. The result of each change goes into errs, and a
// change that fails admission is not proposed.
func (w *Writer) writeConcurrently(ctx context.Context, changes []controllers.Change, errs []error, now metav1.Time) {
	steps := make([]step, len(changes))
	webhookErrors := map[fsm.Key]error{}
	scope := func(ch controllers.Change) fsm.Key {
		return fsm.Key{Resource: ch.Resource, Namespace: ch.Object.GetNamespace()}
	}
	for group := range slices.Chunk(writes(changes), concurrentChanges) {
		var wg sync.WaitGroup
		for _, i := range group {
			ch := changes[i]
			if err := webhookErrors[scope(ch)]; err != nil && ch.Verb == controllers.Create {
				errs[i] = err
				continue
			}
			ch.Object = ch.Object.DeepCopyObject().(fsm.Value) // changes may share parts of a template
			wg.Go(func() { steps[i], errs[i] = w.step(ctx, ch, now) })
		}
		wg.Wait()
		for _, i := range group {
			if changes[i].Verb == controllers.Create && (apierrors.IsInternalError(errs[i]) || apierrors.IsTooManyRequests(errs[i])) {
				webhookErrors[scope(changes[i])] = errs[i]
			}
		}
		w.commit(ctx, group, steps, errs)
	}
}

// admitChange shows a change of a stored object to webhooks and policies, and reports whether they changed next.
// next is the updated object, a binding, or nil for a deletion. An error rejects the change, whatever the other result is.
func (w *Writer) admitChange(ctx context.Context, k *kinds.Kind, verb controllers.Verb, old fsm.Value, next runtime.Object) (bool, error) {
	if w.dynamic == nil || w.dynamic.Empty() || admission.ExemptForControllers(k) {
		return false, nil
	}
	if custom, ok := old.(*kinds.CustomObject); ok { // it is stored in the version that it was written in
		k = k.Custom.Versions[custom.APIVersion]
		// A version that the CRD does not have cannot be shown to webhooks, so the change skips them.
		if k == nil {
			return false, nil
		}
	}
	a := &admission.Attributes{User: admission.ControllerManager, Operation: requests[verb].operation, Subresource: requests[verb].subresource,
		Kind: k, Namespace: old.GetNamespace(), Name: old.GetName(), View: w.view()}
	if verb == controllers.Bind {
		a.User = admission.Scheduler
		a.Body = next
	} else {
		a.Old = old
		a.Object, _ = next.(fsm.Value)
	}
	err := admission.Chain{Dynamic: w.dynamic}.Run(ctx, a, func() error {
		switch {
		case !a.Mutated || a.Object == nil:
			return nil
		case verb == controllers.Update:
			return writepath.ValidateUpdate(k, a.Object, old)
		}
		subresource := k.Subresources[a.Subresource]
		validate := writepath.ValidateSubresource(&subresource)
		return validate(k, a.Object, old)
	})
	return a.Mutated, err
}
