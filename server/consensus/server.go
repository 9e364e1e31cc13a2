package consensus

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/linux/slowness"
	"github.com/holt-project/holt/server/consensus/disk"
)

// Server is one running member of the Raft cluster. Its methods delegate to the parts that doc.go lists.
type Server struct {
	cfg   Config
	store *fsm.Store
	life  *lifetime
	self  *serverID // set by Open before other servers can connect

	engine engine
	syncs  slowness.Waits // the durations of small writes to the log

	// These parts need a running raft, and are nil if Open failed before it started. They are complete once assembled is
	// true.
	assembled  atomic.Bool
	leadership *leadership
	members    *membership
	reads      *reads
	space      *diskSpace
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
	// CommitIndex is the last entry that this server knows to be committed, and AppliedIndex is the last command that its
	// store has applied. They can differ even when the store is up to date, because not every entry is a command.
	CommitIndex, AppliedIndex uint64
	// Revision and Digest are the store's at AppliedIndex.
	Revision uint64
	Digest   string
	// Store shows how full the store is.
	Store fsm.Stats
	// Disk shows how full the disk is. It is the zero value if the server keeps no reserve.
	Disk disk.Space
	// HeartbeatTimeout is the current timeout. Elections counts the new leaders that this server has seen within
	// ElectionWindow, and Syncs summarizes the recent small writes to its log.
	HeartbeatTimeout time.Duration
	Elections        int
	Syncs            slowness.Summary
}

// HeartbeatTimeout returns the current heartbeat timeout: Timing.Heartbeat, or more after a false alarm on any server.
func (s *Server) HeartbeatTimeout() time.Duration { return s.cfg.timers.current().Heartbeat }

// Status returns the server's current status.
func (s *Server) Status() Status {
	view := s.store.View()
	leader, _, _ := s.Leader()
	return Status{
		Name:         s.cfg.Name,
		ID:           string(s.self.id),
		Role:         role(s.engine.raft.State()),
		Voter:        s.members.isVoter(s.self.id),
		Leader:       leader,
		Term:         s.engine.raft.CurrentTerm(),
		CommitIndex:  s.engine.raft.CommitIndex(),
		AppliedIndex: view.Index(),
		Revision:     view.Revision(),
		Digest:       view.Digest(),
		Store:        s.store.Stats(),
		Disk:         s.space.own(),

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

// Leader returns the leader's name and address as far as this server knows, and whether the leader is this server. It does
// not return a leader that has been silent for several heartbeats, because a request sent to it could be lost with an
// unknown outcome, and an election is about to begin.
func (s *Server) Leader() (name, address string, self bool) { return s.leadership.leader() }

// LeaderChanged returns a channel that is closed at the next change of the leader or of this server's role. Call it before
// Leader, or a change between the two calls would be missed.
func (s *Server) LeaderChanged() <-chan struct{} { return s.leadership.changed.wait() }

// Snapshot writes the current state to disk and compacts the log. If there is nothing new to write, it does neither and
// returns nil. If only the compaction fails, the snapshot stays.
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
// server knows the next leader. If that wait times out, it returns an error although this server has stepped down.
func (s *Server) TransferLeadership(ctx context.Context) error {
	ctx, cancel := s.life.bounded(ctx)
	defer cancel()
	if !s.leadership.leads() || len(s.members.voters()) < 2 {
		return nil
	}
	if err := s.handover.transferToAny(ctx); err != nil {
		return err
	}
	return s.handover.awaitSuccessor(ctx)
}

// Close hands leadership to another server if it can, stops the server, and waits for all its goroutines. ctx limits only
// the attempt to hand leadership over. If the handover fails, Close logs that and stops the server anyway.
func (s *Server) Close(ctx context.Context) error {
	if err := s.TransferLeadership(ctx); err != nil {
		s.cfg.Log.Warn("failed to hand over leadership", "error", err)
	}
	return s.stop()
}

func (s *Server) stop() error {
	wasOpen := s.life.close()
	if !wasOpen {
		return nil
	}
	if s.proposer != nil {
		s.proposer.queue.close()
	}
	// Wait for the goroutines while raft still runs. After its shutdown, a future that one of them waits for might never
	// complete.
	s.life.join()
	return s.engine.close()
}
