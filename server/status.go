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
	// Release c7fcd8f does not report the interval of its backups, nor its version.
	BackupSeconds int64  `json:"snapshotIntervalSeconds,omitempty"`
	Version       string `json:"version,omitempty"`
	// Problems appear in holt status under this server's name. Release 5369ff2 reports none.
	Problems []overview.OwnProblem `json:"problems,omitempty"`
}

func statusOf(cfg *Config, raft *consensus.Server, keys *keyring.Manager, b backups, vip *virtualIP) status {
	st := raft.Status()
	out := status{Name: st.Name, Role: st.Role, Voter: st.Voter, Leader: st.Leader, Term: st.Term, CommitIndex: st.CommitIndex,
		AppliedIndex: st.AppliedIndex, Revision: st.Revision, Digest: st.Digest, Backups: b.status(),
		BackupSeconds: int64(cfg.SnapshotInterval.Seconds()), Version: cfg.Version}
	if use, err := keys.Use(); err == nil {
		out.Keys = &use
	}
	out.Problems = slices.Concat[[]overview.OwnProblem](
		// Each line is one source of problems. A source must answer at once.
		vip.problems(cfg.VirtualIP),
		b.problems(st.Leader == st.Name),
		startProblems(raft),
		capacityProblems(raft),
	)
	return out
}
