package consensus

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// addressBook records the members that were found at a different address than the one in the Raft configuration. It lets
// servers that have moved elect a leader, which they need in order to change the configuration. A wrong entry cannot harm
// safety, because connections and answers carry the server's ID. Any goroutine may use an addressBook, and its zero value
// is empty.
type addressBook struct {
	mu    sync.Mutex
	moves map[raft.ServerID]move // guarded by mu
}

// move records that a member has moved. It applies as long as the configuration has the address from, or a vacated address.
type move struct{ from, to raft.ServerAddress }

// note records that a member of the configuration is actually at address.
func (b *addressBook) note(configured raft.Server, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.moves == nil {
		b.moves = map[raft.ServerID]move{}
	}
	b.moves[configured.ID] = move{configured.Address, raft.ServerAddress(address)}
}

// resolve returns the address to dial for a member's configured address.
func (b *addressBook) resolve(id, configured string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if m, ok := b.moves[raft.ServerID(id)]; ok && m.appliesTo(raft.ServerAddress(configured)) {
		return string(m.to)
	}
	return configured
}

// correct replaces the members' addresses with their current ones, in place. It drops the moves that a later change of the
// configuration has made obsolete.
func (b *addressBook) correct(servers []raft.Server) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, s := range servers {
		if m, ok := b.moves[s.ID]; ok && m.appliesTo(s.Address) {
			servers[i].Address = m.to
		} else {
			delete(b.moves, s.ID)
		}
	}
}

// appliesTo reports whether the move is still valid for a member with the given configured address.
func (m move) appliesTo(configured raft.ServerAddress) bool {
	_, port, _ := net.SplitHostPort(string(configured)) // a malformed address is not dialed either
	isVacated := strings.Trim(port, "0") == ""
	return configured == m.from || isVacated
}

// vacated returns a placeholder for a member whose address another member has taken. It is needed because the library
// rejects two members at one address. The placeholder has port 0, with extra zeros if needed to make it unique among
// servers.
func vacated(address string, servers []raft.Server) raft.ServerAddress {
	host, _, _ := net.SplitHostPort(address) // the address is valid, because a server has answered there
	placeholder := raft.ServerAddress(net.JoinHostPort(host, "0"))
	for slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Address == placeholder }) {
		placeholder += "0"
	}
	return placeholder
}

// Moved reports whether the Raft configuration has an outdated address for this server. Join corrects that.
func (s *Server) Moved() bool {
	me, ok := withID(s.members.configured(), s.self.id)
	return ok && string(me.Address) != s.cfg.Address
}

// Locate makes this server reach the member of that ID at address, if the member answers there and not at its known
// address. It needs no leader, and changes no configuration.
func (s *Server) Locate(ctx context.Context, id, address string) {
	m := s.members
	known, ok := withID(m.servers(), raft.ServerID(id))
	if !ok || known.ID == s.self.id || string(known.Address) == address {
		return
	}
	moved := raft.Server{ID: known.ID, Address: raft.ServerAddress(address)}
	if !m.answers(ctx, moved) {
		return
	}
	// If ctx has ended, the silence at the old address proves nothing.
	if m.answers(ctx, known) || ctx.Err() != nil {
		return
	}
	if configured, ok := withID(m.configured(), known.ID); ok {
		s.cfg.Log.Info("found a server at a new address", "server", nameOf(known.ID), "address", address, "before", known.Address)
		m.peers.mux.book.note(configured, address)
	}
}

// answers reports whether the server answers at its address under its ID.
func (m *membership) answers(ctx context.Context, s raft.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout(m.leadership))
	defer cancel()
	a, err := m.peers.ask(ctx, string(s.Address), askState)
	return err == nil && a.ID == string(s.ID)
}

// setAddress sets the address of the server with this ID in the Raft configuration. A new server is added as a non-voter,
// and existing members keep their right to vote. If another member has the address, that member gets a vacated address
// first. The caller holds m.changing. If the second change fails, the other member keeps its vacated address.
func (m *membership) setAddress(ctx context.Context, id raft.ServerID, address string) error {
	set := func(id raft.ServerID, to raft.ServerAddress) error {
		lock := &m.trans.follower(id).address
		defer lock.endChange(to)
		if _, isMember := withID(m.configured(), id); isMember {
			// beginChange waits for the lock, and returns false only if ctx ends first.
			if !lock.beginChange(ctx, to) {
				return noQuorum(ctx, nil)
			}
		}
		// For an existing member, AddNonvoter changes only the address. It does not demote a voter.
		return m.change(ctx, func() raft.Future { return m.raft.AddNonvoter(id, to, 0, m.life.request) })
	}

	servers := m.configured()
	if configured, ok := withID(servers, id); ok {
		m.peers.mux.book.note(configured, address) // the changes below may need its acknowledgment
	}
	for _, s := range servers {
		if string(s.Address) != address {
			continue
		}
		if s.ID == id {
			return nil
		}
		if err := set(s.ID, vacated(address, servers)); err != nil {
			return err
		}
	}
	return set(id, raft.ServerAddress(address))
}

func withID(servers []raft.Server, id raft.ServerID) (raft.Server, bool) {
	if i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.ID == id }); i >= 0 {
		return servers[i], true
	}
	return raft.Server{}, false
}
