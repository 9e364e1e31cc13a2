package explain

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/consensus/raftlog"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

const (
	// connectTimeout bounds the connections to pods. requestTimeout bounds the examination, and the wait for the client.
	connectTimeout = 5 * time.Second
	requestTimeout = time.Minute
	// leaderTimeout is how long a request waits for a leader before it uses this server's own state.
	leaderTimeout = 3 * time.Second
)

// limits bound the examinations of one server. A share is that of one user.
var limits = fairness.Limits{Seats: 8, Share: 4, Reserve: 2, Queue: 256, QueueShare: 64, Wait: 15 * time.Second}

// Diagnoses serves holtapi.PathDiagnosis.
type Diagnoses struct {
	state raftlog.State
	cfg   diagnosis.Config
	authz admission.Authorizer
	gate  *fairness.Gate
}

// NewDiagnoses returns the handler.
func NewDiagnoses(state raftlog.State, cfg diagnosis.Config, authz admission.Authorizer) *Diagnoses {
	return &Diagnoses{state, cfg, authz, fairness.New(limits)}
}

// Serve answers the request of an authenticated user.
func (h *Diagnoses) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	leave, ok := admin.SeatOfGet(w, r, h.gate, user, "too many \"holt why\" requests are in progress; try again in a moment")
	if !ok {
		return
	}
	defer leave()
	code, answer := h.answer(r, user)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(requestTimeout)) // fails only on a closed connection
	admin.WriteJSON(w, code, answer)
}

// answer returns the HTTP status and the body of the response. The body of a failure is a Status.
func (h *Diagnoses) answer(r *http.Request, user auth.User) (int, any) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	query := r.URL.Query()
	key, err := keyOf(query, h.cfg.Kinds)
	if err != nil {
		return failure(apierrors.NewBadRequest(err.Error()))
	}
	stale := h.catchUp(ctx)
	may := rights.Of(ctx, h.authz, user)
	resource := holtapi.GroupResource(key.Resource)
	if !may("get", key) {
		return failure(apierrors.NewForbidden(resource, key.Name, fmt.Errorf("holt why needs permission to read this object, and user %q does not have it", user.Name)))
	}
	v := h.state.View()
	o, ok := v.Get(key)
	if !ok && stale != nil {
		notFound := apierrors.NewNotFound(resource, key.Name)
		notFound.ErrStatus.Message = fmt.Sprintf("%v\nIn this server's own state, which may be out of date: %v", stale, notFound)
		return failure(notFound)
	}
	if !ok {
		return failure(apierrors.NewNotFound(resource, key.Name))
	}
	connecting, stop := context.WithTimeout(ctx, connectTimeout)
	defer stop()
	examiner := diagnosis.Examiner{Config: h.cfg, View: v, Now: time.Now(), May: may, HasNoLeader: stale != nil}
	// A connection to a pod that times out does not fail the request. The diagnosis lists that port as unchecked.
	d := examiner.Examine(connecting, o)
	if stale != nil {
		d.Notes = slices.Insert(d.Notes, 0, "this answer may be out of date: "+stale.Error())
	}
	return http.StatusOK, d
}

func failure(err *apierrors.StatusError) (int, any) {
	status := err.Status()
	// Without these two fields, clients show the raw JSON instead of the message.
	status.APIVersion = "v1"
	status.Kind = "Status"
	return int(status.Code), status
}

var errNoLeader = errors.New("this server cannot reach a leader; an administrator can run holt status to see which servers are down")

// catchUp waits until this server's state has every committed write, or returns the reason why it may not. A diagnosis is
// needed most when the cluster has no leader, so catchUp waits only briefly.
func (h *Diagnoses) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	err := h.state.Linearize(ctx)
	if _, isOutage := errors.AsType[*consensus.OutageError](err); err != nil && !isOutage {
		return errNoLeader
	}
	return err
}
