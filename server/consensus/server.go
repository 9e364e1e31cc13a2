package consensus

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/linux/slowness"
)

// Server is one running server of the Raft group. What its methods do is in the parts that it holds.
type Server struct {
	cfg   Config
	store *fsm.Store
	life  *lifetime
	self  *serverID // set by Open, before anything that others can reach

	engine engine
	syncs  slowness.Waits // of the log

	// The parts that need a running raft; nil if Open has failed before. They are complete once assembled is true.
	assembled  atomic.Bool
	leadership *leadership
	members    *membership
	reads      *reads
	proposer   *proposer
	auditor    *auditor
	handover   *handover
	detector   *leaderFailureDetector
	elections  *electionMeter
	outages    *outageMeter
}

// Status describes a server at one moment.
type Status struct {
	Name   string
	ID     string // name/diskID
	Role   string // "leader", "follower" or "candidate"
	Voter  bool
	Leader string // the leader's name; empty if none is known
	Term   uint64
	// CommitIndex is the last entry that this server knows to be committed, AppliedIndex the last command that
	// its store has applied; they differ by entries that are no commands.
	CommitIndex, AppliedIndex uint64
	// Revision and Digest are the store's at AppliedIndex.
	Revision uint64
	Digest   string
	// Store tells how full the store is.
	Store fsm.Stats
	// HeartbeatTimeout is the present one. Elections counts the new leaders that this server has seen within
	// ElectionWindow, and Syncs sums up the recent small writes to its log.
	HeartbeatTimeout time.Duration
	Elections        int
	Syncs            slowness.Summary
}

// HeartbeatTimeout returns the present heartbeat timeout: Timing.Heartbeat, or more after a false alarm on any server.
func (s *Server) HeartbeatTimeout() time.Duration { return s.cfg.timers.now().Heartbeat }

// Status returns the present state.
func (s *Server) Status() Status {
	view := s.store.View()
	leader, _, _ := s.Leader()
	return Status{
		Name:         s.cfg.Name,
		ID:           string(s.self.id),
		Role:         role(s.engine.raft.State()),
		Voter:        s.members.votes(s.self.id),
		Leader:       leader,
		Term:         s.engine.raft.CurrentTerm(),
		CommitIndex:  s.engine.raft.CommitIndex(),
		AppliedIndex: view.Index(),
		Revision:     view.Revision(),
		Digest:       view.Digest(),
		Store:        s.store.Stats(),

		HeartbeatTimeout: s.HeartbeatTimeout(),
		Elections:        s.elections.count(),
		Syncs:            s.syncs.Summary(),
	}
}

func role(s raft.RaftState) string {
	switch s {
	case raft.Leader:
		return "leader"
	case raft.Candidate:
		return "candidate"
	default:
		return "follower"
	}
}

// Leader returns the leader's name and address as far as this server knows, and whether it is this server itself. A
// leader that has been silent for several heartbeats is not named: what is sent to it may be lost without anybody
// knowing, and an election is near.
func (s *Server) Leader() (name, address string, self bool) { return s.leadership.leader() }

// LeaderChanged returns a channel that is closed at the next change of the leader or of this server's role.
// To miss none, call it before Leader.
func (s *Server) LeaderChanged() <-chan struct{} { return s.leadership.changed.wait() }

// Snapshot writes the present state to disk and cuts the log behind it.
func (s *Server) Snapshot(ctx context.Context) error {
	ctx, cancel := s.life.bounded(ctx)
	defer cancel()
	err := s.life.await(ctx, func() raft.Future { return s.engine.raft.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.engine.compactor.cut(ctx)
}

// TransferLeadership hands leadership to another server, if this one leads and there is another. It returns when this
// server knows the next leader.
func (s *Server) TransferLeadership(ctx context.Context) error {
	ctx, cancel := s.life.bounded(ctx)
	defer cancel()
	if !s.leadership.leads() || len(s.members.voters()) < 2 {
		return nil
	}
	if err := s.handover.anybody(ctx); err != nil {
		return err
	}
	return s.handover.awaitSuccessor(ctx)
}

// Close hands leadership to another server if it can, and stops. It joins every goroutine; ctx bounds how long it
// tries to do so gracefully.
func (s *Server) Close(ctx context.Context) error {
	if err := s.TransferLeadership(ctx); err != nil {
		s.cfg.Log.Warn("leadership was not handed over", "error", err)
	}
	return s.stop()
}

func (s *Server) stop() error {
	if !s.life.close() {
		return nil
	}
	if s.proposer != nil {
		s.proposer.queue.close()
	}
	s.life.join() // raft still runs, so that no future stays unanswered
	return s.engine.close()
}
