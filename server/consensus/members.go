package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Member is one server of the cluster.
type Member struct {
	Name string
	// ID tells the server from another one of its name that came before or after it.
	ID      string
	Address string
	// Voter is false for a server that only receives the log.
	Voter  bool
	Leader bool
}

// Members returns the servers of the newest configuration that this one knows.
func (s *Server) Members() []Member { return s.members.list() }

// Join makes the server at address, which must be running, a member. Only the leader can do it. It may be repeated.
// A new one does not vote until it is promoted: see Group.
//
// What came before the server is taken out first: one of its name with another disk, unless that still answers at
// another address (ErrNameTaken), and one at a new server's address under another name. A member that has moved gets
// its new address, and displaces no other member. It fails with ErrUnreachable if the server does not answer, and with ErrLeftBehind if its data is of
// another history. It fails with ErrIncompatible if the server lacks a format or a kind that is in use.
func (s *Server) Join(ctx context.Context, name, address string) error {
	return s.members.join(ctx, name, address, s.proposer.gate.admit)
}

// membership is the configuration of the Raft group.
type membership struct {
	cluster      string
	life         *lifetime
	leadership   *leadership
	peers        *peers
	trans        *transport
	raft         *raft.Raft
	capabilities *Capabilities // of this server

	changing turn   // taken from a look at the configuration to its change
	changed  signal // raised after this server has changed the configuration
}

func (m *membership) list() []Member {
	leader, _, _ := m.leadership.leader()
	var members []Member
	for _, s := range m.servers() {
		members = append(members, Member{
			Name:    nameOf(s.ID),
			ID:      string(s.ID),
			Address: string(s.Address),
			Voter:   s.Suffrage == raft.Voter,
			Leader:  nameOf(s.ID) == leader,
		})
	}
	return members
}

// configured returns the latest configuration. The library answers from memory and never fails.
func (m *membership) configured() []raft.Server {
	return m.raft.GetConfiguration().Configuration().Servers
}

// servers returns the latest configuration, with the addresses at which the members are now.
func (m *membership) servers() []raft.Server {
	servers := slices.Clone(m.configured())
	m.peers.mux.book.correct(servers)
	for i, s := range servers {
		if s.ID == m.leadership.self.id {
			servers[i].Address = raft.ServerAddress(m.leadership.cfg.Address)
		}
	}
	return servers
}

func (m *membership) voters() []raft.Server {
	var voters []raft.Server
	for _, s := range m.servers() {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s)
		}
	}
	return voters
}

// votes tells whether the server of that ID is a voter.
func (m *membership) votes(id raft.ServerID) bool {
	return slices.ContainsFunc(m.voters(), func(s raft.Server) bool { return s.ID == id })
}

// find returns the member of that name.
func (m *membership) find(name string) (raft.Server, error) {
	for _, s := range m.servers() {
		if nameOf(s.ID) == name {
			return s, nil
		}
	}
	return raft.Server{}, fmt.Errorf("%w: %s", ErrNotMember, name)
}

// join calls admit with m.changing held, before it changes anything.
func (m *membership) join(ctx context.Context, name, address string, admit func(*Capabilities) error) error {
	if !m.leadership.leads() {
		return m.leadership.notLeader()
	}
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	a, err := m.greet(ctx, name, address)
	if err != nil {
		return err
	}
	defer m.changing.take()()
	if err := admit(a.Health.capabilities()); err != nil {
		return err
	}
	id := raft.ServerID(a.ID)
	former, err := m.before(ctx, id, address)
	if err != nil {
		return err
	}
	for _, old := range former {
		m.leadership.cfg.Log.Info("a server takes the place of another", "server", id, "of", old)
		if err := m.take(ctx, old); err != nil {
			return err
		}
	}
	return m.place(ctx, id, address)
}

// before lists the members that have to go before the server of that ID can be one at address.
func (m *membership) before(ctx context.Context, id raft.ServerID, address string) (former []raft.ServerID, err error) {
	servers := m.servers()
	_, member := withID(servers, id)
	for _, s := range servers {
		here := string(s.Address) == address
		namesake := nameOf(s.ID) == nameOf(id)
		if namesake && !here && m.answers(ctx, s) {
			return nil, fmt.Errorf("%w: %s answers at %s", ErrNameTaken, s.ID, s.Address)
		}
		if s.ID != id && (namesake || here && !member) {
			former = append(former, s.ID)
		}
	}
	return former, context.Cause(ctx) // a question that was given up has shown nothing
}

// greet checks that the named server answers at address and fits the lineage. It returns the answer.
func (m *membership) greet(ctx context.Context, name, address string) (answer, error) {
	a, err := m.peers.ask(ctx, address, askHealth)
	id := raft.ServerID(a.ID)
	switch {
	case err != nil:
		return a, fmt.Errorf("%w: %s at %s: %w", ErrUnreachable, name, address, err)
	case nameOf(id) != name || a.Cluster != m.cluster:
		return a, fmt.Errorf("%w: %s: server %q of cluster %q answers there", ErrUnreachable, address, nameOf(id), a.Cluster)
	case a.Lineage != "" && a.Lineage != m.leadership.self.history():
		return a, fmt.Errorf("%w: it has %s, the cluster %s", ErrLeftBehind, a.Lineage, m.leadership.self.history())
	}
	return a, nil
}

func (m *membership) remove(ctx context.Context, name string) error {
	if !m.leadership.leads() {
		return m.leadership.notLeader()
	}
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	defer m.changing.take()()
	s, err := m.find(name)
	if err != nil {
		return nil
	}
	return m.take(ctx, s.ID)
}

// take takes a server out. The caller holds m.changing.
func (m *membership) take(ctx context.Context, id raft.ServerID) error {
	return m.change(ctx, func() raft.Future { return m.raft.RemoveServer(id, 0, m.life.request) })
}

func (m *membership) removable(ctx context.Context, name string) error {
	if !m.leadership.leads() {
		return m.leadership.notLeader()
	}
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	s, err := m.find(name)
	if err != nil || s.Suffrage != raft.Voter {
		return err
	}
	var others []raft.Server
	for _, v := range m.voters() {
		if v.ID != s.ID {
			others = append(others, v)
		}
	}
	if len(others) == 0 {
		return fmt.Errorf("%w: %s", ErrLastVoter, name)
	}
	if live := m.answering(ctx, others); live < quorum(len(others)) {
		return fmt.Errorf("%w: of the %d voters without %s only %d answer", ErrQuorumAtRisk, len(others), name, live)
	}
	return nil
}

// quorum is the smallest majority of that many voters.
func quorum(voters int) int { return voters/2 + 1 }

// change has raft change the configuration. The caller holds m.changing.
func (m *membership) change(ctx context.Context, start func() raft.Future) error {
	resume := m.trans.commits.postpone() // a follower may accept the entry before it is committed
	err := m.life.await(ctx, start)
	resume()
	defer m.changed.raise()
	switch {
	case err == nil:
		m.trans.forget(m.present())
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return m.leadership.notLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return noQuorum(ctx, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}

// present tells which IDs are in the configuration.
func (m *membership) present() func(raft.ServerID) bool {
	here := map[raft.ServerID]bool{}
	for _, s := range m.servers() {
		here[s.ID] = true
	}
	return func(id raft.ServerID) bool { return here[id] }
}
