package consensus

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus/disk"
)

// messageTimeout bounds one small message to another server and its answer. sendingConn gives a large message more time.
const messageTimeout = 5 * time.Second

// Open starts the server in cfg.DataDir on store, which must be empty. It fails with ErrInUse, ErrForeign, ErrDamaged or
// ErrMissingKey. If it fails, it closes cfg.Transport and everything that it has opened.
func Open(cfg Config, store *fsm.Store) (*Server, error) {
	cfg = cfg.withDefaults()
	s := &Server{cfg: cfg, store: store, engine: engine{cfg: cfg}, life: newLifetime(cfg.Timing.Request)}
	s.life.spawn(func() { logProgress(s) })
	if err := s.open(); err != nil {
		stopErr := s.stop()
		return nil, fmt.Errorf("open %s: %w", cfg.DataDir, errors.Join(withDiskAdvice(err, cfg.DataDir), stopErr))
	}
	s.life.spawn(s.proposer.loop)
	s.life.spawn(s.auditor.loop)
	s.life.spawn(s.detector.loop)
	if s.engine.reserve != nil {
		s.life.spawn(s.space.refillLoop)
		s.life.spawn(func() { s.space.handoverLoop(s.handover) })
	}
	s.handover.electIfOnlyVoter()
	return s, nil
}

// open opens and checks the data directory, and then starts raft. After an error the caller must call s.stop.
func (s *Server) open() error {
	if err := s.cfg.validate(); err != nil {
		return err
	}
	if err := os.MkdirAll(s.cfg.DataDir, 0o700); err != nil {
		return err
	}
	var err error
	log := newHCLog(s.life.ctx, s.cfg.Log)
	endStep := s.engine.startup.begin(&step{activity: "is checking the log file"})
	s.engine.storage, err = s.cfg.Storage(s.cfg.DataDir, log)
	endStep()
	if err != nil {
		return err
	}
	if err := claimDataDir(s.cfg.DataDir, identity{Cluster: s.cfg.Cluster, Server: s.cfg.Name}); err != nil {
		return err
	}
	s.engine.reserve = keepReserve(s.cfg, s.engine.storage)
	s.engine.protect(diskWatch(s))
	if err := checkQuarantine(s.cfg.DataDir); err != nil {
		return err
	}
	if err := repairLog(s.engine.storage.Log, s.engine.storage.Snapshots); err != nil {
		return err
	}
	logs, err := s.engine.verify()
	if err != nil {
		return err
	}
	return s.openRaft(logs, log)
}

// openRaft starts the transport, raft and the parts that depend on them. If it fails, the caller must call s.stop, which
// closes whatever was started.
func (s *Server) openRaft(logs *sizedLog, log hclog.Logger) error {
	existing, err := hasState(s.engine.storage)
	if err != nil {
		return err
	}
	s.self, err = loadServerID(s.cfg.Name, s.engine.storage.Stable, existing)
	if err != nil {
		return err
	}
	machine := &machine{
		store:   s.store,
		fatal:   s.cfg.Fatal,
		stop:    s.life.ctx.Done(),
		digests: &digests{},
		closing: s.life.ctx,
		startup: &s.engine.startup,
		growth:  newGrowth(s.cfg.Bytes.Snapshot / 4),
	}

	var questions *answerer
	ready := make(chan struct{}) // questions wait until raft runs
	answer := func(c net.Conn) {
		select {
		case <-ready:
			questions.serve(c)
		case <-s.life.ctx.Done():
		}
	}
	s.engine.mux = newMux(s.cfg.Transport, s.cfg.Address, s.self, answer, s.cfg.Log)
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          s.engine.mux,
		MaxPool:         connPool,
		Timeout:         messageTimeout,
		Logger:          log,
		MaxRPCsInFlight: 1, // disables pipelining; see DESIGN.md
	})
	s.engine.trans = newTransport(network, logs, s.cfg.Bytes.Message)

	if err := s.engine.start(s.self, s.cfg.raft(s.self.id, log), machine, logs, existing); err != nil {
		return err
	}
	machine.running.Store(true)
	s.engine.compact(s.life.ctx, machine, logs) // runs in the background, and logs its failures
	questions = s.assemble(logs)
	if err := adaptTimers(s, questions); err != nil {
		return err
	}
	s.assembled.Store(true)
	s.auditor = &auditor{cfg: s.cfg, life: s.life, members: s.members, store: s.store, digests: machine.digests}
	close(ready)
	return nil
}

// hasState reports whether the stores contain any Raft state.
func hasState(s disk.Storage) (_ bool, err error) {
	defer disk.RecoverDamage(&err)
	existing, err := raft.HasExistingState(s.Log, s.Stable, s.Snapshots)
	if err != nil {
		return false, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return existing, nil
}

// assemble creates the parts that need a running raft, and returns the part that answers the other servers' questions.
func (s *Server) assemble(logs raft.LogStore) *answerer {
	s.leadership = newLeadership(s.cfg, s.life, s.engine.raft, s.self)
	s.outages = &outageMeter{leadership: s.leadership, timers: s.cfg.timers}
	s.life.spawn(s.outages.loop)

	peers := newPeers(s.life, s.engine.mux, s.engine.trans, s.engine.raft, s.self)
	s.members = &membership{
		cluster:      s.cfg.Cluster,
		life:         s.life,
		leadership:   s.leadership,
		peers:        peers,
		trans:        s.engine.trans,
		raft:         s.engine.raft,
		capabilities: CapabilitiesOf(s.store),
		changing:     newChanMutex(),
	}
	s.reads = newReads(s.members, s.store, logs)

	gate := &kindGate{members: s.members, store: s.store, logs: logs, knownToAll: s.cfg.KnownToAll, agreed: map[string]uint64{}}
	s.space = &diskSpace{cfg: s.cfg, reserve: s.engine.reserve, store: s.store, members: s.members}
	s.proposer = newProposer(s.leadership, gate, s.space, s.engine.trans.commits)
	s.handover = &handover{
		life:       s.life,
		leadership: s.leadership,
		members:    s.members,
		peers:      peers,
		proposer:   s.proposer,
		trans:      s.engine.trans,
		raft:       s.engine.raft,
	}
	s.detector = &leaderFailureDetector{life: s.life, leadership: s.leadership, members: s.members, handover: s.handover}
	return &answerer{cfg: s.cfg, self: s.self, reads: s.reads, detector: s.detector, space: s.space}
}

func (c Config) raft(id raft.ServerID, log hclog.Logger) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = id
	conf.HeartbeatTimeout = c.Timing.Heartbeat
	conf.ElectionTimeout = c.Timing.Election
	conf.LeaderLeaseTimeout = c.Timing.Lease
	conf.CommitTimeout = c.Timing.Commit
	conf.SnapshotThreshold = c.SnapshotThreshold
	conf.SnapshotInterval = c.SnapshotInterval
	conf.TrailingLogs = math.MaxUint64 // the compactor cuts the log
	conf.ShutdownOnRemove = false      // a removed server keeps running, so that it can report its removal
	conf.NoLegacyTelemetry = true
	conf.Logger = log
	return conf
}
