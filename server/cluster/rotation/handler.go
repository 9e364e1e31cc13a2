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
	"github.com/holt-project/holt/internal/contract/jointoken"
	"github.com/holt-project/holt/internal/holtapi/rotateapi"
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

// Handler serves rotateapi.Path.
type Handler struct {
	Store     *fsm.Store
	Secrets   *kinds.Kind
	Linearize func(context.Context) error
	Propose   func(context.Context, []fsm.Op) ([]fsm.Result, error)
	Members   func() []consensus.Member
	Forwarder admin.Forwarder
	Agents    *peers.Agents
	// Controllers publish the CA bundle and tokens. They watch the Secret of package clusterkeys.
	Controllers []controllers.Controller
	Log         *slog.Logger

	writing sync.Mutex // held while a phase is written
	answers answers
	clock   phaseClock
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case !admin.Allowed(r):
		admin.WriteStatus(w, http.StatusForbidden, "only an administrator with a certificate may rotate keys")
	case r.URL.Path != rotateapi.Path:
		admin.WriteStatus(w, http.StatusNotFound, "there is no such route")
	case r.Method == http.MethodGet:
		h.Forwarder.OnLeader(w, r, http.NoBody, nil, func(ctx context.Context, _ io.Reader) (any, error) { return h.step(ctx, nil) })
	case r.Method == http.MethodPost:
		h.post(w, r)
	default:
		admin.WriteStatus(w, http.StatusMethodNotAllowed, "use GET or POST")
	}
}

func (h *Handler) post(w http.ResponseWriter, r *http.Request) {
	var step rotateapi.Step
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err == nil {
		err = json.Unmarshal(body, &step)
	}
	if err == nil && step.From == rotateapi.None {
		err = checkKeys(step.Keys)
	}
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, err.Error())
		return
	}
	if step.From == rotateapi.Use && !h.survivesDrop(w, r) {
		return
	}
	h.Forwarder.OnLeader(w, r, bytes.NewReader(body), nil, func(ctx context.Context, _ io.Reader) (any, error) { return h.step(ctx, &step) })
}

// checkKeys validates the keys with which a rotation is to begin.
func checkKeys(keys []string) error {
	unknown := func(key string) bool { return !slices.Contains(rotateapi.Keys, key) }
	if len(keys) == 0 || slices.ContainsFunc(keys, unknown) {
		return fmt.Errorf("the keys to rotate must be one or more of %q", rotateapi.Keys)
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
func (h *Handler) step(ctx context.Context, step *rotateapi.Step) (rotateapi.Status, error) {
	if err := h.Linearize(ctx); err != nil {
		return rotateapi.Status{}, err
	}
	v := h.Store.View()
	state, err := Load(v)
	if err != nil {
		return rotateapi.Status{State: state}, err
	}
	idle := step == nil && state.Phase == rotateapi.None
	staleStep := step != nil && step.From != state.Phase
	if idle || staleStep {
		return rotateapi.Status{State: state}, nil
	}

	// A server or node that cannot be reached is listed as a wait, with the error as its reason.
	waits := h.waits(ctx, v, state)
	if step == nil || blocks(waits, step.Force) {
		return rotateapi.Status{State: state, Waits: waits[:min(len(waits), maxWaits)], Waiting: len(waits)}, nil
	}

	next := rotateapi.State{Phase: state.Phase.Next(), Keys: state.Keys}
	if state.Phase == rotateapi.None {
		next.Keys = slices.Compact(slices.Sorted(slices.Values(step.Keys)))
	}
	if err := h.begin(ctx, v, next); err != nil {
		return rotateapi.Status{}, err
	}
	h.Log.Warn("the key rotation is entering its next phase", "keys", next.Keys, "phase", next.Phase, "skipped", len(waits))
	state, err = Load(h.Store.View())
	return rotateapi.Status{State: state}, err
}

// blocks reports whether the waits hold up the next phase. Force skips optional waits. Required waits are sorted first.
func blocks(waits []rotateapi.Wait, force bool) bool {
	if len(waits) == 0 {
		return false
	}
	return !force || !waits[0].Optional
}

var errChanged = errors.New("the keys have changed in the meantime: run holt rotate again")

// begin writes the phase, if the keys are still those of the view that was checked. It writes one Secret at a time, so
// after an error the earlier ones stay changed.
func (h *Handler) begin(ctx context.Context, checked fsm.View, next rotateapi.State) error {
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
		if e.secret == clusterkeys.Key && next.Phase == rotateapi.Drop && next.Has(rotateapi.CA) {
			ops = append(joinTokenDeletions(h.Store.View()), op)
		}
		if err := h.write(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// joinTokenDeletions revokes all join tokens. They pin the old CA, and anyone who stole its key could have created them.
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
