package server

import (
	"slices"

	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/keyring"
	"github.com/holt-project/holt/server/overview"
)

// status is the response of /holt/v1/status.
type status struct {
	Name         string `json:"name"`
	Role         string `json:"role"`
	Voter        bool   `json:"voter"`
	Leader       string `json:"leader"`
	Term         uint64 `json:"term"`
	CommitIndex  uint64 `json:"commitIndex"`
	AppliedIndex uint64 `json:"appliedIndex"`
	Revision     uint64 `json:"revision"`
	Digest       string `json:"digest"`
	// Keys names the keys that encrypt the server's disk. It is nil if the disk cannot be read now.
	Keys *keyring.Use `json:"keys"`
	// Backups is nil if the server has no schedule.
	Backups *backup.Status `json:"snapshots,omitempty"`
	// Release v0.1.0 does not report the interval of its backups, nor its version.
	BackupSeconds int64              `json:"snapshotIntervalSeconds,omitempty"`
	Version       string             `json:"version,omitempty"`
	Elections     overview.Elections `json:"elections"`
	// Problems appear in holt status under this server's name. Release v0.2.0 reports none.
	Problems []overview.OwnProblem `json:"problems,omitempty"`
}

func statusOf(s *server) status {
	st := s.raft.Status()
	out := status{Name: st.Name, Role: st.Role, Voter: st.Voter, Leader: st.Leader, Term: st.Term, CommitIndex: st.CommitIndex,
		AppliedIndex: st.AppliedIndex, Revision: st.Revision, Digest: st.Digest, Backups: s.backups.status(),
		BackupSeconds: int64(s.cfg.SnapshotInterval.Seconds()), Version: s.cfg.Version}
	out.Elections = overview.Elections{Count: st.Elections, WindowSeconds: int64(consensus.ElectionWindow.Seconds()),
		HeartbeatMillis: st.HeartbeatTimeout.Milliseconds(), ConfiguredMillis: s.cfg.HeartbeatTimeout.Milliseconds()}
	if use, err := s.keyring.Use(); err == nil {
		out.Keys = &use
	}
	out.Problems = slices.Concat(
		// Each line is one source of problems. A source must answer at once.
		s.speed.problems(s.cfg, st.Syncs),
		s.virtualIP.problems(s.cfg.VirtualIP),
		s.backups.problems(st.Leader == st.Name),
		startProblems(s.raft),
		capacityProblems(s.raft),
	)
	return out
}
