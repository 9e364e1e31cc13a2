package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Member is one server of the cluster.
type Member struct {
	Name string
	// ID distinguishes the server from earlier and later servers with the same name.
	ID      string
	Address string
	// Voter is false for a server that only receives the log.
	Voter  bool
	Leader bool
}

// Members returns the servers of the newest configuration that this one knows.
func (s *Server) Members() []Member { return s.members.list() }

// Join adds the server at address, which must be running, to the cluster. It works only on the leader, and is idempotent. A
// new member does not vote until it is promoted; see Group.
//
// Join first removes the members that the server replaces: a member with the same name but another disk and, if the server
// is new, a member with another name at the same address. A member that has moved gets its new address, and displaces no
// other member.
//
// Join fails with ErrNameTaken if a member with the same name still answers at another address, with ErrUnreachable if the
// server does not answer, with ErrLeftBehind if its data belongs to another Raft lineage, with compat.ErrTooOld, and with
// ErrIncompatible if it lacks a format or a kind that is in use.
func (s *Server) Join(ctx context.Context, name, address string) error {
	return s.members.join(ctx, name, address, s.proposer.gate.admit)
}

// membership reads and changes the Raft configuration, which is the list of members.
type membership struct {
	cluster      string
	life         *lifetime
	leadership   *leadership
	peers        *peers
	trans        *transport
	raft         *raft.Raft
	capabilities *Capabilities // of this server
	// floatingIP is the source of this server's Health.FloatingIP. It may be nil.
	floatingIP atomic.Pointer[func() string]

	changing chanMutex // held from reading the configuration until it has been changed
	changed  signal    // raised after this server has changed the configuration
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

// isVoter reports whether the server with this ID is a voter.
func (m *membership) isVoter(id raft.ServerID) bool {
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

// join implements Server.Join. It calls admit with m.changing held, before it changes anything. After an error, any old
// members that it has already removed stay removed.
func (m *membership) join(ctx context.Context, name, address string, admit func(*Capabilities) error) error {
	if !m.leadership.leads() {
		return m.leadership.notLeader()
	}
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	a, err := m.checkJoiner(ctx, name, address)
	if err != nil {
		return err
	}
	unlock := m.changing.lock()
	defer unlock()
	if err := admit(&a.Health.Capabilities); err != nil {
		return err
	}
	id := raft.ServerID(a.ID)
	replaced, err := m.membersToReplace(ctx, id, address)
	if err != nil {
		return err
	}
	for _, old := range replaced {
		m.leadership.cfg.Log.Info("a joining server is replacing an old member", "server", id, "replaces", old)
		if err := m.removeServer(ctx, old); err != nil {
			return err
		}
	}
	return m.setAddress(ctx, id, address)
}

// membersToReplace lists the members that must be removed before the server with this ID can join at address.
func (m *membership) membersToReplace(ctx context.Context, id raft.ServerID, address string) ([]raft.ServerID, error) {
	servers := m.servers()
	_, isMember := withID(servers, id)
	var replaced []raft.ServerID
	for _, s := range servers {
		sameAddress := string(s.Address) == address
		sameName := nameOf(s.ID) == nameOf(id)
		if sameName && !sameAddress && m.answers(ctx, s) {
			return nil, fmt.Errorf("%w: %s answers at %s", ErrNameTaken, s.ID, s.Address)
		}
		losesAddress := sameAddress && !isMember
		if s.ID != id && (sameName || losesAddress) {
			replaced = append(replaced, s.ID)
		}
	}
	// If ctx has ended, a member that did not answer may still be alive, so the list must not be used.
	return replaced, context.Cause(ctx)
}

// checkJoiner checks that the named server answers at address, and that it belongs to this cluster and its Raft lineage or
// has no lineage yet. It returns the server's answer.
func (m *membership) checkJoiner(ctx context.Context, name, address string) (answer, error) {
	a, err := m.peers.ask(ctx, address, askHealth)
	id := raft.ServerID(a.ID)
	switch {
	case err != nil:
		return a, fmt.Errorf("%w: %s at %s: %w", ErrUnreachable, name, address, err)
	case nameOf(id) != name || a.Cluster != m.cluster:
		return a, fmt.Errorf("%w: %s is in use by server %q of cluster %q", ErrUnreachable, address, nameOf(id), a.Cluster)
	case a.Health == nil:
		return a, fmt.Errorf("%w: %s at %s has not reported its health", ErrUnreachable, name, address)
	case a.Lineage != "" && a.Lineage != m.leadership.self.currentLineage():
		return a, fmt.Errorf("%w: its Raft lineage is %s, and the cluster's is %s", ErrLeftBehind, a.Lineage, m.leadership.self.currentLineage())
	}
	return a, nil
}

func (m *membership) remove(ctx context.Context, name string) error {
	if !m.leadership.leads() {
		return m.leadership.notLeader()
	}
	ctx, cancel := m.life.bounded(ctx)
	defer cancel()
	unlock := m.changing.lock()
	defer unlock()
	s, err := m.find(name)
	if err != nil {
		return nil // find only fails with ErrNotMember, so the server has been removed already
	}
	return m.removeServer(ctx, s.ID)
}

// removeServer removes a server from the configuration. The caller holds m.changing.
func (m *membership) removeServer(ctx context.Context, id raft.ServerID) error {
	return m.change(ctx, func() raft.Future { return m.raft.RemoveServer(id, 0, m.life.request) })
}

// removable returns nil if the cluster keeps its quorum without the named server. A voter that does not answer counts as
// down.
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
	live := m.countAnswering(ctx, others)
	if live < quorum(len(others)) {
		return fmt.Errorf("%w: without %s, only %d of %d voters would be reachable", ErrQuorumAtRisk, name, live, len(others))
	}
	return nil
}

// quorum is the smallest majority of that many voters.
func quorum(voters int) int { return voters/2 + 1 }

// change calls start, which asks raft to change the configuration, and waits for the result. The caller holds m.changing.
func (m *membership) change(ctx context.Context, start func() raft.Future) error {
	resume := m.trans.commits.postpone() // a follower may accept the entry before it is committed
	err := m.life.await(ctx, start)
	resume()
	defer m.changed.raise()
	// In the two middle cases raft never accepted the change. After any other error, the change may still be committed.
	switch {
	case err == nil:
		m.trans.forget(m.currentMembers())
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return m.leadership.notLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return noQuorum(ctx, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}

// currentMembers returns a function that reports whether an ID is in the configuration as of this call.
func (m *membership) currentMembers() func(raft.ServerID) bool {
	isMember := map[raft.ServerID]bool{}
	for _, s := range m.servers() {
		isMember[s.ID] = true
	}
	return func(id raft.ServerID) bool { return isMember[id] }
}
