package plan

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodesupport"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

// The bounds of plans.
const (
	maxObjects = 5000
	maxWrites  = 50_000
	maxBytes   = 64 << 20 // of new objects, of events, and of the objects that a report compares
	timeLimit  = time.Minute
)

// limits bound the plans that run at once on a server. Further requests do not wait.
var limits = fairness.Limits{Seats: 2, Share: 1, Reserve: 1}

var (
	errTooLarge = fmt.Errorf("the plan stopped at %d writes or %d MiB; try again with fewer objects or replicas", maxWrites, maxBytes>>20)
	errTooSlow  = fmt.Errorf("the plan stopped after %s; try again with fewer objects or replicas, and look for slow webhooks", timeLimit)
)

// Handler serves plans. Any server can answer.
type Handler struct {
	Store     *fsm.Store
	Linearize func(context.Context) error
	// Wire creates a separate set of a server's parts for a fork.
	Wire func(*fsm.Store, *Log) (Parts, error)

	createGate sync.Once
	gate       *fairness.Gate
}

// Serve answers the request of an authenticated user.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	if r.Method != http.MethodPost {
		admin.WriteStatus(w, http.StatusMethodNotAllowed, "only POST is allowed here")
		return
	}
	h.createGate.Do(func() { h.gate = fairness.New(limits) })
	seat, err := h.gate.Enter(r.Context(), fairness.FlowOf(r.Context(), user))
	if err != nil {
		admin.WriteBusy(w, "other plans are in progress; try again in a moment")
		return
	}
	defer seat.Leave()
	ctx, cancel := context.WithTimeoutCause(r.Context(), timeLimit, errTooSlow)
	defer cancel()
	// A slow client must not keep its place. Both calls fail only on a closed connection.
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(2 * timeLimit))
	_ = control.SetWriteDeadline(time.Now().Add(2 * timeLimit))
	req, err := readRequest(w, r)
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, "cannot read the request: "+err.Error())
		return
	}
	report, err := h.plan(ctx, req, user)
	if err != nil {
		admin.Errors{}.Write(w, err)
		return
	}
	admin.WriteJSON(w, http.StatusOK, report)
}

func readRequest(w http.ResponseWriter, r *http.Request) (holtapi.PlanRequest, error) {
	var body struct {
		holtapi.PlanRequest
		Objects [maxObjects + 1]json.RawMessage `json:"objects"` // the decoder drops what an array has no room for
	}
	// A decoding error is returned at the end, unless the request also has too many objects, which is reported instead.
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, holtapi.MaxPlanRequest)).Decode(&body)
	req := body.PlanRequest
	for _, raw := range body.Objects[:] {
		if raw != nil {
			req.Objects = append(req.Objects, raw)
		}
	}
	if max(len(req.Objects), len(req.Replace), len(req.Adopt)) > maxObjects {
		err = fmt.Errorf("it has more than %d objects; split them into several plans", maxObjects)
	}
	return req, err
}

func (h *Handler) plan(ctx context.Context, req holtapi.PlanRequest, user auth.User) (*holtapi.PlanReport, error) {
	if err := h.Linearize(ctx); err != nil {
		return nil, err
	}
	if len(req.Objects) == 0 && req.Edit == nil && req.Create == "" { // the client only asks what the cluster supports
		return newReport(h.Store.View()), nil
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	store := fsm.Fork(h.Store, maxWrites, maxBytes)
	before := store.View()
	log := &Log{store: store, stop: stop}
	parts, err := h.Wire(store, log)
	if err != nil {
		return nil, err
	}
	parts.Admission.Dynamic = dryRun{parts.Admission.Dynamic}
	client, err := newApplier(parts, log, user, req)
	if err != nil {
		return nil, err
	}
	sim, err := newSimulation(parts, log)
	if err != nil {
		return nil, err
	}

	report := newReport(before)
	// From here on, failures go into the report: each object has its own reason, and a canceled plan is marked incomplete.
	for o := range client.results(ctx) {
		if ctx.Err() != nil {
			break
		}
		report.Objects = append(report.Objects, o)
		sim.applied(ctx, o)
	}
	sim.finish(ctx)
	if ctx.Err() != nil {
		report.Incomplete = context.Cause(ctx).Error()
	}
	changes := effects{parts: parts, user: user, before: before, after: store.View(), endReasons: sim.agents.endReasons}
	changes.addTo(context.WithoutCancel(ctx), report, sim.rejections())
	return report, nil
}

// newReport returns a report without any changes.
func newReport(view fsm.View) *holtapi.PlanReport {
	return &holtapi.PlanReport{
		Revision:        view.Revision(),
		Objects:         []holtapi.PlannedObject{},
		Pods:            []holtapi.PlannedPod{},
		SecretArguments: allNodesSupport(view, composepod.SupportAnnotation),
		ComposeRules:    features.Known(view, features.ComposeRules) && allNodesSupport(view, composepod.RulesSupportAnnotation),
		Verdicts:        features.Known(view, features.Verdicts),
	}
}

// allNodesSupport also counts the nodes that are not ready, because they get pods as soon as they are back.
func allNodesSupport(view fsm.View, annotation string) bool {
	for o := range view.List("nodes", "") {
		if nodesupport.Lacks(o.Value.(*corev1.Node), annotation) {
			return false
		}
	}
	return true
}
