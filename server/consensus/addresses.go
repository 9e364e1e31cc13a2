package consensus

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// addressBook has the members that were found at another address than the configuration's. It lets servers that have
// moved elect the leader that they need to change the configuration. A wrong entry costs no safety, because connections
// and answers name the server's ID. Any goroutine may use it, and its zero value is empty.
type addressBook struct {
	mu    sync.Mutex
	moves map[raft.ServerID]move // guarded by mu
}

// move holds while the configuration has the address from, or a vacated address.
type move struct{ from, to raft.ServerAddress }

// note records that the member, as the configuration has it, is at address.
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
	if m, ok := b.moves[raft.ServerID(id)]; ok && m.holds(raft.ServerAddress(configured)) {
		return string(m.to)
	}
	return configured
}

// correct gives the members their present addresses, in place. It drops the moves that the configuration has overtaken.
func (b *addressBook) correct(servers []raft.Server) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, s := range servers {
		if m, ok := b.moves[s.ID]; ok && m.holds(s.Address) {
			servers[i].Address = m.to
		} else {
			delete(b.moves, s.ID)
		}
	}
}

func (m move) holds(configured raft.ServerAddress) bool {
	_, port, _ := net.SplitHostPort(string(configured)) // a malformed address is not dialled either
	return configured == m.from || strings.Trim(port, "0") == ""
}

// vacated returns the address with the port 0, spelled unlike the address of every server. The library refuses two
// members at one address, so a member has this address after another member has taken its own.
func vacated(address string, servers []raft.Server) raft.ServerAddress {
	host, _, _ := net.SplitHostPort(address) // a server has answered there
	spelled := raft.ServerAddress(net.JoinHostPort(host, "0"))
	for slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Address == spelled }) {
		spelled += "0"
	}
	return spelled
}

// Moved reports whether the configuration has this server at another address than its own. Join corrects that.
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
	if !m.answers(ctx, raft.Server{ID: known.ID, Address: raft.ServerAddress(address)}) || m.answers(ctx, known) || ctx.Err() != nil {
		return
	}
	if configured, ok := withID(m.configured(), known.ID); ok {
		s.cfg.Log.Info("a server was found at another address", "server", nameOf(known.ID), "address", address, "before", known.Address)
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

// place gives the server of that ID the address in the configuration. A new server becomes a non-voter, and no member's
// vote changes. The caller holds m.changing.
func (m *membership) place(ctx context.Context, id raft.ServerID, address string) error {
	set := func(id raft.ServerID, to raft.ServerAddress) error {
		lock := &m.trans.pulse(id).address
		defer lock.end(to)
		if _, member := withID(m.configured(), id); member && !lock.change(ctx, to) {
			return noQuorum(ctx, nil)
		}
		return m.change(ctx, func() raft.Future { return m.raft.AddNonvoter(id, to, 0, m.life.request) }) // a voter stays one
	}
	servers := m.configured()
	if configured, ok := withID(servers, id); ok {
		m.peers.mux.book.note(configured, address) // the changes below may need its acknowledgement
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
