package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/objects/writepath"
)

// eviction deletes one pod if its PodDisruptionBudget allows that.
type eviction struct {
	store    *storage.Store
	proposer proposer
	budgets  *kinds.Kind
	now      func() time.Time
	r        *request
	opts     *metav1.DeleteOptions
	dry      bool
	// charged is the pod that has been charged to its budget, so a retry does not charge it twice. It starts as nil.
	charged *corev1.Pod
}

// evict deletes the pod that r names. It first charges the budget and then deletes the pod, each under a precondition on its
// revision. A failure between the two leaves the budget too small for two minutes, but never too large.
func evict(ctx context.Context, wr *writer, r *request) (response, error) {
	e, err := newEviction(ctx, wr, r)
	if err != nil {
		return response{}, err
	}
	// If the eviction costs the budget nothing, the budget is not written, so no precondition would catch a stale view.
	if err := wr.store.Linearize(ctx); err != nil {
		return response{}, err
	}
	_, err = wr.modify(ctx, r, r.key(), e.dry, func(old *fsm.Object) (change, error) { return e.plan(ctx, old) })
	if err != nil {
		return response{}, err
	}
	return response{code: http.StatusCreated, value: successStatus(r, "")}, nil
}

func newEviction(ctx context.Context, wr *writer, r *request) (*eviction, error) {
	body := &policyv1.Eviction{}
	if err := r.decodeBody(body, r.sub.GVK); err != nil {
		return nil, err
	}
	if body.Name != "" && body.Name != r.info.Name {
		return nil, badRequest("name in URL does not match name in Eviction object")
	}
	if body.Namespace != "" && body.Namespace != r.info.Namespace {
		return nil, badRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	dry := r.query.Has("dryRun") || (body.DeleteOptions != nil && len(body.DeleteOptions.DryRun) > 0)
	if _, err := wr.admitter.admitBody(ctx, r, admission.Create, body, dry); err != nil {
		return nil, err
	}
	opts := body.DeleteOptions
	if opts == nil {
		opts = &metav1.DeleteOptions{}
	}
	if errs := metav1validation.ValidateDeleteOptions(opts); len(errs) > 0 {
		return nil, apierrors.NewInvalid(schema.GroupKind{Group: metav1.GroupName, Kind: "DeleteOptions"}, "", errs)
	}
	translateOrphanDependents(opts)
	dry, err := dryRun(append(opts.DryRun, r.query["dryRun"]...))
	if err != nil {
		return nil, err
	}
	return &eviction{
		store:    wr.store,
		proposer: wr.proposer,
		budgets:  wr.kinds.ByStore(pdb.Resource),
		now:      wr.now,
		r:        r,
		opts:     opts,
		dry:      dry,
	}, nil
}

// plan charges the pod's budget and returns the pod's deletion.
func (e *eviction) plan(ctx context.Context, old *fsm.Object) (change, error) {
	pod := old.Value.(*corev1.Pod)
	next := pod.DeepCopy()
	now := e.now().Truncate(secondPrecision)
	podutil.SetCondition(next, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
		ObservedGeneration: pod.Generation, LastTransitionTime: metav1.NewTime(now),
		Reason: "EvictionByEvictionAPI", Message: "Eviction API: evicting"})
	d, err := writepath.BeforeDelete(e.r.kind, next, e.opts, now)
	if err != nil {
		return change{}, err
	}
	alreadyCharged := e.charged != nil && e.charged.UID == pod.UID
	if pdb.Guarded(pod) && !alreadyCharged {
		if err := keepVolumesAvailable(e.store.View(), pod); err != nil {
			return change{}, err
		}
		if err := e.chargeBudget(ctx, pod); err != nil {
			return change{}, err
		}
	}
	return change{object: d.Object, remove: d.Remove, operation: admission.Delete}, nil
}

// keepVolumesAvailable rejects the eviction of a pod from a cordoned node if the pod could not use its replicated volumes
// on any other node. kubectl drain retries after a 429, so it waits for the resync.
func keepVolumesAvailable(v fsm.View, pod *corev1.Pod) error {
	node := volumeutil.Node(v, pod.Spec.NodeName)
	if node == nil || !node.Spec.Unschedulable || !podrules.NodeReady(node) {
		return nil
	}
	if err := volumeutil.CanLeave(v, pod); err != nil {
		return apierrors.NewTooManyRequests("Cannot evict pod: "+err.Error()+". Wait, or delete the pod if downtime is acceptable.", 0)
	}
	return nil
}

// chargeBudget takes one disruption from the pod's budget. It also succeeds if the pod has no budget or its eviction costs
// nothing.
func (e *eviction) chargeBudget(ctx context.Context, pod *corev1.Pod) error {
	for range maxAttempts {
		budgets := pdb.Of(e.store.View(), pod)
		if len(budgets) > 1 {
			return statusError(http.StatusInternalServerError, metav1.StatusReasonInternalError,
				"This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.")
		}
		now := e.now()
		if len(budgets) == 0 || !pdb.Costs(budgets[0].Value.(*policyv1.PodDisruptionBudget), pod, now) {
			return nil
		}
		b := budgets[0].Value.DeepCopyObject().(*policyv1.PodDisruptionBudget)
		if err := pdb.Spend(b, pod, now); err != nil {
			return err
		}
		if e.dry {
			return nil
		}
		retry, err := e.writeBudget(ctx, budgets[0], b)
		if err != nil {
			return err
		}
		if !retry {
			e.charged = pod
			return nil
		}
	}
	return apierrors.NewTimeoutError("couldn't update PodDisruptionBudget due to conflicts", retrySeconds)
}

// writeBudget stores the budget b, unless it has changed since it was read as old. In that case it asks for a retry.
func (e *eviction) writeBudget(ctx context.Context, old *fsm.Object, b *policyv1.PodDisruptionBudget) (retry bool, err error) {
	op, err := writepath.UpdateOp(e.budgets, old, b)
	if err != nil {
		return false, err
	}
	res, err := e.proposer.proposeOp(ctx, op)
	switch {
	case err != nil:
		return false, err
	case errors.Is(res.Err, fsm.ErrConflict), errors.Is(res.Err, fsm.ErrNotFound):
		return true, nil
	}
	return false, res.Err
}
