package membership

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/admin"
)

// Membership changes the Raft group.
type Membership interface {
	Join(ctx context.Context, name, address string) error
	// Leader returns the leader's address, and whether this server leads.
	Leader() (name, address string, self bool)
	// Members and Locate are those of consensus.Server.
	Members() []consensus.Member
	Locate(ctx context.Context, id, address string)
}

// Member is a server that asks to be a member of the Raft group.
type Member struct {
	Name string `json:"name"`
	// ID is name/diskID. An empty ID matches no removed server.
	ID      string `json:"id,omitempty"`
	Address string `json:"address"` // host:port
}

// Redirect is the answer of a server that does not lead.
type Redirect struct {
	Leader string `json:"leader"` // host:port; empty if there is none
	// Members has the addresses that the responding server knows. Servers that have moved use them to find each other while
	// there is no leader.
	Members []Member `json:"members,omitempty"`
}

// redirect points to the leader. If there is none, it looks for the asking server at the address that it gave, because an
// election may need that server's vote.
func redirect(ctx context.Context, m Membership, leader string, asking Member) Redirect {
	answer := Redirect{Leader: leader}
	if leader == "" {
		m.Locate(ctx, asking.ID, asking.Address)
		for _, known := range m.Members() {
			answer.Members = append(answer.Members, Member{Name: known.Name, ID: known.ID, Address: known.Address})
		}
	}
	return answer
}

// Members returns the handler by which servers become members. A server can add only itself, which its certificate
// proves, so the request is redirected and not forwarded. removed says why the server of an ID must stay out, or
// returns an empty reason.
func Members(m Membership, removed func(ctx context.Context, id string) (reason string, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req Member
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&req); err != nil {
			admin.WriteJSON(w, http.StatusBadRequest, join.Refusal{Error: err.Error()})
			return
		}
		if !isServer(r, req.Name) {
			admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: "a server can only add itself"})
			return
		}
		_, address, self := m.Leader()
		if !self {
			admin.WriteJSON(w, http.StatusMisdirectedRequest, redirect(r.Context(), m, address, req))
			return
		}
		// If the lookup fails, the server is not added, and the switch below responds with the error.
		reason, err := removed(r.Context(), req.ID)
		if reason != "" {
			admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: reason})
			return
		}
		if err == nil {
			err = m.Join(r.Context(), req.Name, req.Address)
		}
		switch {
		case err == nil:
			admin.WriteJSON(w, http.StatusOK, struct{}{})
		case errors.Is(err, consensus.ErrLeftBehind):
			admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: "the cluster was recovered from another server, and this " +
				"server's data predates the recovery: move its data directory aside, and start it with --join and a token; keep the " +
				"old directory, because it may contain writes that are missing from the cluster"})
		case errors.Is(err, consensus.ErrNameTaken):
			admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: err.Error() + ": stop one of the two servers permanently"})
		case errors.Is(err, compat.ErrTooOld):
			admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: err.Error()})
		case errors.Is(err, consensus.ErrIncompatible):
			admin.WriteJSON(w, http.StatusForbidden, join.Refusal{Error: err.Error() + ": install the version that the other servers run"})
		default:
			admin.WriteJSON(w, http.StatusServiceUnavailable, join.Refusal{Error: err.Error()})
		}
	}
}

// isServer reports whether the peer has the certificate of the server of that name.
func isServer(r *http.Request, name string) bool {
	peer, ok := admin.PeerServer(r)
	return ok && peer == usernames.ServerPrefix+name
}

// Status returns the handler that reports this server's status.
func Status[T any](status func() T) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { admin.WriteJSON(w, http.StatusOK, status()) }
}
