package claimdata

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/consensus/raftlog"
	"github.com/holt-project/holt/server/diagnosis/protection"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/fairness"
)

const (
	// timeout limits the wait for the newest state, and that for the agents.
	timeout = 10 * time.Second
	// maxReport has room for about 50,000 volumes.
	maxReport = 16 << 20
)

var limits = fairness.Limits{Seats: 8, Share: 2, Reserve: 2, Queue: 256, QueueShare: 32, Wait: 30 * time.Second}

// Agents finds the address of a node's agent.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Handler serves holtapi.PathClaimData.
type Handler struct {
	state  raftlog.State
	authz  auth.Rules
	agents Agents
	gate   *fairness.Gate
}

// New returns the handler.
func New(state raftlog.State, authz auth.Rules, agents Agents) *Handler {
	return &Handler{state, authz, agents, fairness.New(limits)}
}

// Serve answers the request of an authenticated user.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	leave, ok := admin.SeatOfGet(w, r, h.gate, user, "too many deploys are being planned; try again in a moment")
	if !ok {
		return
	}
	defer leave()
	namespace := r.URL.Query().Get(holtapi.ParamNamespace)
	if !volumedata.ValidName(namespace) {
		admin.WriteStatus(w, http.StatusBadRequest, fmt.Sprintf("%q is not the name of a namespace", namespace))
		return
	}
	may := rights.Of(r.Context(), h.authz, user)
	if !may("create", fsm.Key{Resource: volumeutil.Claims, Namespace: namespace}) {
		admin.WriteStatus(w, http.StatusForbidden, fmt.Sprintf("user %q cannot create PVCs in namespace %q", user.Name, namespace))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	if err := h.state.Linearize(ctx); err != nil {
		admin.WriteStatus(w, http.StatusServiceUnavailable, "cannot read the newest state: "+err.Error())
		return
	}
	view := h.state.Store.View()
	// The answer tells such a user nothing that the nodes' reports and the PersistentVolumes do not.
	isAdministrator := may.List("nodes", "") && may.List(volumeutil.Volumes, "")
	admin.WriteJSON(w, http.StatusOK, Describe(view, h.disks(ctx, view), namespace, isAdministrator, time.Now()))
}

// Describe returns the answer for a namespace.
func Describe(view fsm.View, disks volumedata.Disks, namespace string, isAdministrator bool, now time.Time) holtapi.ClaimData {
	around := protection.Surroundings(view, now)
	around.HidesEarlier = !isAdministrator
	disks = disks.In(around)
	answer := holtapi.ClaimData{
		Incomplete:     len(disks.Silent()) > 0,
		RecoveryPoints: protection.Read(view).Enabled && features.Known(view, features.RecoveryPoints),
	}
	names := sets.New(disks.ClaimsWithUnusedData(namespace)...)
	for pv := range volumeutil.All(view) {
		if ref := pv.Spec.ClaimRef; ref != nil && ref.Namespace == namespace {
			names.Insert(ref.Name)
		}
	}
	_, trashIsOn := view.Get(fsm.Key{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName})
	isGivenUp := func(p volumedata.Place) bool { return p.Rejected || p.Kind == volumedata.Deleting && !trashIsOn }
	expires := func(p volumedata.Place) bool { return p.Kind != volumedata.Retained }
	for _, name := range sets.List(names) {
		if volumeutil.Claim(view, namespace, name) != nil {
			continue
		}
		places := slices.DeleteFunc(disks.Locate(namespace, name), isGivenUp)
		if len(places) == 0 {
			continue
		}
		best := places[0]
		if best.NeedsNamespace {
			best.Description += "; create the namespace again first"
		}
		answer.Deleted = append(answer.Deleted, holtapi.DeletedClaim{Name: name, InTrash: slices.ContainsFunc(places, expires),
			Place: best.Description, Command: best.Command, NeedsAdministrator: !isAdministrator})
	}
	return answer
}

// disks returns the nodes' reports, and asks the agents for what those omit.
func (h *Handler) disks(ctx context.Context, view fsm.View) volumedata.Disks {
	var nodes []*corev1.Node
	for o := range view.List("nodes", "") {
		nodes = append(nodes, o.Value.(*corev1.Node))
	}
	var wg sync.WaitGroup
	for i, node := range nodes {
		if volumedata.IsTruncated(node) {
			wg.Go(func() { nodes[i] = h.withWholeReport(ctx, node) })
		}
	}
	wg.Wait()
	return volumedata.NewDisks(slices.Values(nodes))
}

// withWholeReport returns the node itself if its agent does not answer. It then counts as silent.
func (h *Handler) withWholeReport(ctx context.Context, node *corev1.Node) *corev1.Node {
	base, transport, err := h.agents.Agent(node)
	if err != nil {
		return node
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base.JoinPath(volumedata.ReportRoute).String(), nil)
	if err != nil {
		return node
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return node
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxReport))
	if err != nil || response.StatusCode != http.StatusOK {
		return node
	}
	return volumedata.WithReport(node, answer)
}
