package rotation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/clusterkeys"
	"github.com/holt-project/holt/server/objects/writepath"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/peers"
)

// maxWaits bounds Status.Waits.
const maxWaits = 20

// Handler serves holtapi.PathRotation.
type Handler struct {
	Store     *fsm.Store
	Secrets   *kinds.Kind
	Linearize func(context.Context) error
	Propose   func(context.Context, []fsm.Op) ([]fsm.Result, error)
	Members   func() []consensus.Member
	Servers   http.RoundTripper
	Agents    *peers.Agents
	// Controllers publish the CA bundle and tokens. They watch the Secret of package clusterkeys.
	Controllers []controllers.Controller
	Log         *slog.Logger

	writing sync.Mutex // held while a phase is written
	answers answers
	clock   phaseClock
}

// ServeHTTP reports the status of the rotation. A POST also begins the next phase if it can.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	step, ok := readStep(w, r)
	if !ok {
		return
	}
	status, err := h.step(r.Context(), step)
	admin.Errors{}.Respond(w, status, err)
}

// Admit rejects a step that would lock its caller out. It must run before the request is forwarded, because the leader does
// not see the caller's certificate. If it returns false, it has responded with an error.
func (h *Handler) Admit(w http.ResponseWriter, r *http.Request) bool {
	step, ok := readStep(w, r)
	if !ok {
		return false
	}
	dropsOldKeys := step != nil && step.From == holtapi.PhaseUse
	return !dropsOldKeys || h.survivesDrop(w, r)
}

// readStep returns the step of a POST, and nil for a GET. It leaves the body in place for the next reader. If it returns
// false, it has responded with an error.
func readStep(w http.ResponseWriter, r *http.Request) (*holtapi.RotationStep, bool) {
	if r.Method != http.MethodPost {
		return nil, true
	}
	var step holtapi.RotationStep
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err == nil {
		err = json.Unmarshal(body, &step)
	}
	if err == nil && step.From == holtapi.PhaseNone {
		err = checkKeys(step.Keys)
	}
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, err.Error())
		return nil, false
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return &step, true
}

// checkKeys validates the keys with which a rotation is to begin.
func checkKeys(keys []string) error {
	unknown := func(key string) bool { return !slices.Contains(holtapi.RotatableKeys, key) }
	if len(keys) == 0 || slices.ContainsFunc(keys, unknown) {
		return fmt.Errorf("the keys to rotate must be one or more of %q", holtapi.RotatableKeys)
	}
	return nil
}

// survivesDrop reports whether the caller's certificate is from the new CA, so that dropping the old CA will not lock the
// caller out. If it returns false, it has responded with an error.
func (h *Handler) survivesDrop(w http.ResponseWriter, r *http.Request) bool {
	var cluster clusterkeys.Cluster
	err := h.Linearize(r.Context())
	if err == nil {
		cluster, err = clusterkeys.Load(h.Store.View())
	}
	switch {
	case err != nil:
		admin.WriteStatus(w, http.StatusServiceUnavailable, err.Error())
	case !cluster.Trust.IsCurrent(r.TLS.PeerCertificates[0]):
		admin.WriteStatus(w, http.StatusForbidden,
			"your certificate was signed by the old CA: to drop that CA, use the new kubeconfig written by `holt rotate`")
	default:
		return true
	}
	return false
}

// step reports the status. Unless step is nil, it begins the next phase if it can.
func (h *Handler) step(ctx context.Context, step *holtapi.RotationStep) (holtapi.RotationStatus, error) {
	if err := h.Linearize(ctx); err != nil {
		return holtapi.RotationStatus{}, err
	}
	v := h.Store.View()
	state, err := Load(v)
	if err != nil {
		return holtapi.RotationStatus{RotationState: state}, err
	}
	idle := step == nil && state.Phase == holtapi.PhaseNone
	staleStep := step != nil && step.From != state.Phase
	if idle || staleStep {
		return holtapi.RotationStatus{RotationState: state}, nil
	}

	// A server or node that cannot be reached is listed as a wait, with the error as its reason.
	waits := h.waits(ctx, v, state)
	if step == nil || blocks(waits, step.Force) {
		return holtapi.RotationStatus{RotationState: state, Waits: waits[:min(len(waits), maxWaits)], Waiting: len(waits)}, nil
	}

	next := holtapi.RotationState{Phase: state.Phase.Next(), Keys: state.Keys}
	if state.Phase == holtapi.PhaseNone {
		next.Keys = slices.Compact(slices.Sorted(slices.Values(step.Keys)))
	}
	if err := h.begin(ctx, v, next); err != nil {
		return holtapi.RotationStatus{}, err
	}
	h.Log.Warn("the key rotation is entering its next phase", "keys", next.Keys, "phase", next.Phase, "skipped", len(waits))
	state, err = Load(h.Store.View())
	return holtapi.RotationStatus{RotationState: state}, err
}

// blocks reports whether the waits hold up the next phase. Force skips optional waits. Required waits are sorted first.
func blocks(waits []holtapi.RotationWait, force bool) bool {
	if len(waits) == 0 {
		return false
	}
	return !force || !waits[0].Optional
}

var errChanged = errors.New("the keys have changed in the meantime: run holt rotate again")

// begin writes the phase, if the keys are still those of the view that was checked. It writes one Secret at a time, so
// after an error the earlier ones stay changed.
func (h *Handler) begin(ctx context.Context, checked fsm.View, next holtapi.RotationState) error {
	h.writing.Lock()
	defer h.writing.Unlock()
	v := h.Store.View()
	before, _ := checked.Get(clusterkeys.Key)
	if now, _ := v.Get(clusterkeys.Key); now != before {
		return errChanged
	}
	for _, e := range edits(next) {
		old, ok := v.Get(e.secret)
		if !ok {
			return fmt.Errorf("%s is missing: the leader will create it within 10 seconds", e.secret)
		}
		secret := old.Value.DeepCopyObject().(*corev1.Secret)
		if err := e.change(secret.Data); err != nil {
			return fmt.Errorf("%s: %w", e.secret, err)
		}
		op, err := writepath.UpdateOp(h.Secrets, old, secret)
		if err != nil {
			return err
		}
		ops := []fsm.Op{op}
		locksOutMachines := next.Has(holtapi.KeyCA) || next.Has(holtapi.KeyGossip)
		if e.secret == clusterkeys.Key && next.Phase == holtapi.PhaseDrop && locksOutMachines {
			ops = append(joinTokenDeletions(h.Store.View()), op)
		}
		if err := h.write(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// joinTokenDeletions revokes all join tokens. A stolen machine has the token that it joined with, and would get the new keys
// by joining again under another name. The tokens also pin the old CA, and anyone who stole its key could have created them.
func joinTokenDeletions(v fsm.View) (ops []fsm.Op) {
	for o := range v.List("secrets", jointoken.Namespace) {
		if jointoken.IsToken(o.Value.(*corev1.Secret)) {
			ops = append(ops, fsm.Op{Verb: fsm.Delete, Resource: o.Resource, Namespace: o.Namespace, Name: o.Name})
		}
	}
	return ops
}

// write returns the result of the last op. The earlier ops are deletions without a precondition.
func (h *Handler) write(ctx context.Context, ops []fsm.Op) error {
	results, err := h.Propose(ctx, ops)
	if err != nil {
		return err
	}
	return results[len(results)-1].Err
}
