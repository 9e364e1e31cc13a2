package api

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/objects/writepath"
)

// standInTimeout is how long a drain waits for a stand-in. It is shorter than the default timeout of holt reset's drain.
const standInTimeout = 3 * time.Minute

// eviction deletes one pod if its PodDisruptionBudget allows that, and if waiting would not save its app from an outage.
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
	// warning tells the client that the eviction takes the app down.
	warning string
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
	if e.warning != "" {
		r.warnings = append(r.warnings, e.warning)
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
		if err := e.protectApp(ctx, old); err != nil {
			return change{}, err
		}
	}
	return change{object: d.Object, remove: d.Remove, operation: admission.Delete}, nil
}

// protectApp fails if the eviction must wait. Otherwise it charges the pod's budget, unless a stand-in has taken the pod's place.
func (e *eviction) protectApp(ctx context.Context, stored *fsm.Object) error {
	v := e.store.View()
	pod := stored.Value.(*corev1.Pod)
	if podmove.IsCovered(v, pod, e.now()) {
		return nil
	}
	if failover.DrainsWithStandIn(v, pod) {
		return e.awaitStandIn(ctx, v, stored)
	}
	if failover.DrainTakesAppDown(v, pod) && !failover.Movable(v, pod) {
		e.warn("pod %s/%s cannot run on any other node, so its app is down while node %s is drained", pod.Namespace, pod.Name, pod.Spec.NodeName)
	}
	if err := keepVolumesAvailable(v, pod); err != nil {
		return err
	}
	return e.chargeBudget(ctx, pod)
}

// awaitStandIn starts the pod's move, and fails with 429 for as long as there is hope that its stand-in becomes available. After
// that, the pod's budget decides.
func (e *eviction) awaitStandIn(ctx context.Context, v fsm.View, stored *fsm.Object) error {
	if e.dry {
		return nil // a 429 would make kubectl drain wait for a stand-in that a dry run does not start
	}
	pod := stored.Value.(*corev1.Pod)
	move := podmove.Of(pod)
	standIn := podmove.StandInOf(v, pod)
	var obstacle string
	switch {
	case move.Cause != podmove.Drain:
		// After a conflict, the client's next attempt starts the move.
		if _, err := e.write(ctx, e.r.kind, stored, podmove.Start(pod, podmove.Drain, e.now())); err != nil {
			return err
		}
	case standIn == nil && move.Rejection != "":
		obstacle = "was rejected (" + move.Rejection + ")"
	case standIn != nil && podmove.HasNoRoom(standIn, e.now()):
		obstacle = "fits on no other node"
	case e.now().Sub(move.Since) >= standInTimeout:
		obstacle = "has not become ready in time"
	}
	if obstacle == "" {
		return apierrors.NewTooManyRequests("Cannot evict pod yet: its app has no ready pod elsewhere, so its replacement is starting first. "+
			"Wait, or delete the pod if downtime is acceptable.", 0)
	}
	e.warn("the replacement of pod %s/%s %s, so its app is down until a new pod is ready", pod.Namespace, pod.Name, obstacle)
	err := e.chargeBudget(ctx, pod)
	if refusal, ok := errors.AsType[*apierrors.StatusError](err); ok {
		refusal.ErrStatus.Message += " Its replacement " + obstacle + "."
	}
	return err
}

// warn replaces the warning of an earlier attempt.
func (e *eviction) warn(format string, args ...any) { e.warning = fmt.Sprintf(format, args...) }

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
		retry, err := e.write(ctx, e.budgets, budgets[0], b)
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

// write stores obj, unless it has changed since it was read as old. In that case it asks for a retry.
func (e *eviction) write(ctx context.Context, k *kinds.Kind, old *fsm.Object, obj fsm.Value) (retry bool, err error) {
	op, err := writepath.UpdateOp(k, old, obj)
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
