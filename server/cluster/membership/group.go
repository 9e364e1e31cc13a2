package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

const (
	// changeTimeout bounds a removal or a transfer on the leader.
	changeTimeout = 10 * time.Second
	// electionWait is how long a list waits for a leader to be known. It checks every electionPoll.
	electionWait = 2 * time.Second
	electionPoll = 100 * time.Millisecond
)

// Observer reports the state of the members.
type Observer interface {
	Members() []consensus.Member
	Observe(ctx context.Context) []consensus.Observed
	// Leader returns the leader's name and address, and whether this server leads.
	Leader() (name, address string, self bool)
}

// Changer changes the leader and the members. Its methods fail with consensus.ErrNotLeader on a server that does not lead.
type Changer interface {
	Transfer(ctx context.Context, name string) error
	Removable(ctx context.Context, name string) error
	Remove(ctx context.Context, name string) error
}

var errNeeded = errors.New("the cluster still needs the server")

// Group lets administrators list and remove servers and transfer leadership. Any server lists the members itself, and
// only the leader makes changes.
type Group struct {
	// Needed, unless nil, fails if the cluster would lose data with the server. A removal by force ignores it.
	Needed func(ctx context.Context, name string) error

	observe Observer
	change  Changer
	// remember records that a member was removed on purpose.
	remember func(context.Context, consensus.Member) error
	log      *slog.Logger
}

// NewGroup creates a Group. remember records that an administrator has removed a member.
func NewGroup(o Observer, c Changer, remember func(context.Context, consensus.Member) error, log *slog.Logger) *Group {
	return &Group{observe: o, change: c, remember: remember, log: log}
}

// Handler serves the membership routes. It passes the requests of servers that want to become members to admit.
func (g *Group) Handler(admit http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST "+join.PathMembers, admit)
	mux.HandleFunc("GET "+join.PathMembers, g.list)
	mux.HandleFunc("DELETE "+join.PathMembers+"/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name")
		force := r.URL.Query().Get("force") == "true"
		serveChange(w, r, func(ctx context.Context) (any, error) { return struct{}{}, g.remove(ctx, name, force) })
	})
	mux.HandleFunc("POST "+join.PathMembers+"/transfer", g.transfer)
	return mux
}

func (g *Group) list(w http.ResponseWriter, r *http.Request) {
	var l holtapi.MemberList
	l.Leader = g.awaitLeader(r.Context())
	observed := g.observe.Observe(r.Context())
	var last uint64
	for _, o := range observed {
		if o.Health != nil {
			last = max(last, o.Health.Last)
		}
	}
	for _, o := range observed {
		m := holtapi.MemberStatus{Name: o.Name, ID: o.ID, Address: o.Address, Role: "non-voter", Alive: o.Health != nil}
		switch {
		case o.Leader:
			m.Role = "leader"
		case o.Voter:
			m.Role = "voter"
		}
		if h := o.Health; h != nil {
			m.LastIndex = h.Last
			m.AppliedIndex = h.Applied
			m.Revision = h.Revision
			m.Digest = h.Digest
			m.Capabilities = listedCapabilities(h.Capabilities)
			m.Lag = last - min(last, h.Applied)
		}
		l.Members = append(l.Members, m)
	}
	admin.WriteJSON(w, http.StatusOK, l)
}

// listedCapabilities returns the form of c in a member list.
func listedCapabilities(c consensus.Capabilities) *holtapi.Capabilities {
	listed := &holtapi.Capabilities{Log: holtapi.FormatRange(c.Log), Snapshot: holtapi.FormatRange(c.Snapshot), Resources: c.Resources}
	for _, feature := range c.Features {
		listed.Features = append(listed.Features, string(feature))
	}
	return listed
}

// awaitLeader returns the leader's name. During an election it waits up to electionWait, and then returns "".
func (g *Group) awaitLeader(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	for {
		if name, _, _ := g.observe.Leader(); name != "" {
			return name
		}
		if !sleep.For(ctx, electionPoll) {
			return ""
		}
	}
}

func (g *Group) transfer(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	var req holtapi.TransferRequest
	if err == nil && len(body) > 0 {
		err = json.Unmarshal(body, &req)
	}
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, `the body must be empty or {"to": "NAME"}: `+err.Error())
		return
	}
	serveChange(w, r, func(ctx context.Context) (any, error) {
		if name, _, _ := g.observe.Leader(); name != "" && name == req.To {
			return holtapi.Transferred{Leader: name}, nil // it leads already
		}
		if err := g.change.Transfer(ctx, req.To); err != nil {
			return nil, err
		}
		name, _, _ := g.observe.Leader()
		return holtapi.Transferred{Leader: name}, nil
	})
}

// remove takes a member out. A leader that is to be removed transfers leadership and returns ErrNotLeader, so that the next
// leader removes it. force overrides ErrQuorumAtRisk and skips the Needed check.
func (g *Group) remove(ctx context.Context, name string, force bool) error {
	err := g.change.Removable(ctx, name)
	if errors.Is(err, consensus.ErrLastVoter) {
		return fmt.Errorf("cannot remove %s because %w", name, consensus.ErrLastVoter)
	}
	if force && errors.Is(err, consensus.ErrQuorumAtRisk) {
		g.log.Warn("removing a server by force", "server", name, "error", err)
		err = nil
	}
	if err != nil {
		return err
	}
	if g.Needed != nil && !force {
		if err := g.Needed(ctx, name); err != nil {
			return fmt.Errorf("%w: %w", errNeeded, err)
		}
	}
	for _, m := range g.observe.Members() {
		if m.Name != name {
			continue
		}
		if leader, _, self := g.observe.Leader(); self && leader == name {
			if err := g.change.Transfer(ctx, ""); err != nil {
				return err
			}
			return consensus.ErrNotLeader
		}
		// The removal is recorded first, or the server could join again in between. If Remove fails, the administrator
		// repeats the request.
		if err := g.remember(ctx, m); err != nil {
			return err
		}
	}
	return g.change.Remove(ctx, name)
}

// serveChange responds with the result of a change to the group.
func serveChange(w http.ResponseWriter, r *http.Request, do func(context.Context) (any, error)) {
	ctx, cancel := context.WithTimeout(r.Context(), changeTimeout)
	defer cancel()
	result, err := do(ctx)
	groupErrors.Respond(w, result, err)
}

var groupErrors = admin.Errors{
	{Err: consensus.ErrNotMember, Code: http.StatusNotFound, Advice: "see holt member list"},
	{Err: consensus.ErrLastVoter, Code: http.StatusConflict, Advice: "let another server join first"},
	{Err: consensus.ErrQuorumAtRisk, Code: http.StatusConflict,
		Advice: "start the servers that do not answer, or remove those first; to remove this server anyway, use --force"},
	{Err: errNeeded, Code: http.StatusConflict,
		Advice: "wait until `holt status` shows that no server is missing images; to remove this server anyway, use --force"},
	{Err: consensus.ErrNoTransferTarget, Code: http.StatusConflict, Advice: "run `holt member list` to see which servers are voters and which are alive"},
	{Err: consensus.ErrUnknownOutcome, Code: http.StatusGatewayTimeout, Advice: "check `holt member list` before you try again"},
}
