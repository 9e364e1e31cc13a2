package consensus

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// A server may vote for a candidate that is not a voter in its configuration, because the newest configuration that it
// knows may never have been committed (Ongaro's dissertation, section 4.2.3). The library rejects such a candidate. That
// can leave the cluster without a leader forever: after two uncommitted membership changes by two leaders, each of two
// servers may lack the other in its configuration, or know it only as a non-voter. allowUnknownCandidate and
// shouldGrantPreVote accept such a candidate if it meets the library's other conditions.

// allowUnknownCandidate lets a vote request bypass the library's check against its configuration. The library skips that
// check for a request without an ID, which is what its older versions sent. All the checks that make a vote safe still
// apply.
func (in *incoming) allowUnknownCandidate(m *raft.RequestVoteRequest) {
	if in.isUnknownCandidate(m.ID) {
		m.ID = nil
	}
}

// errOldServer is the response of a library version that does not support pre-votes. The candidate counts it as a granted
// pre-vote. The library recognizes the error by its text, so the text must not change.
var errOldServer = errors.New("unexpected command")

// shouldGrantPreVote reports whether to grant a pre-vote that the library would reject without a good reason. If it returns
// false, raft decides. There are two such cases (Ongaro's dissertation, section 4.2.3):
//
//   - The leader has been silent for a whole heartbeat timeout, and only this server's own timer, which is longer by a random
//     amount, has yet to expire.
//   - There is no leader, and the candidate is not a voter in this server's configuration.
//
// In both cases the candidate's term and log must be recent enough. A candidate for the very term in which this server was a
// candidate is accepted too. It loses that election and moves on to the next term, whereas after a rejection it would ask for
// the same term forever.
func (in *incoming) shouldGrantPreVote(m *raft.RequestPreVoteRequest) bool {
	r := in.raft.Load()
	if r == nil || r.State() == raft.Leader {
		return false
	}
	_, leader := r.LeaderWithID()
	hasLeader := leader != ""
	leaderIsSilent := time.Since(r.LastContact()) >= r.ReloadableConfig().HeartbeatTimeout
	unknownCandidate := in.isUnknownCandidate(m.ID)

	if hasLeader && !leaderIsSilent {
		return false
	}
	if !hasLeader && !unknownCandidate {
		return false
	}
	return m.Term >= r.CurrentTerm() && !in.candidateIsBehind(r, m)
}

// isUnknownCandidate reports whether this server has a configuration in which the candidate is not a voter.
func (in *incoming) isUnknownCandidate(id []byte) bool {
	r := in.raft.Load()
	if r == nil || len(id) == 0 {
		return false
	}
	servers := r.GetConfiguration().Configuration().Servers
	for _, s := range servers {
		if string(s.ID) == string(id) && s.Suffrage == raft.Voter {
			return false
		}
	}
	return len(servers) > 0
}

// candidateIsBehind reports whether the candidate's log is less up to date than this server's. If the last entry cannot be
// read for any reason, it compares only the indexes.
func (in *incoming) candidateIsBehind(r *raft.Raft, m *raft.RequestPreVoteRequest) bool {
	var last raft.Log
	if err := in.logs.GetLog(r.LastIndex(), &last); err != nil {
		return m.LastLogIndex < r.LastIndex() // usually, the last entry is in a snapshot
	}
	if m.LastLogTerm != last.Term {
		return m.LastLogTerm < last.Term
	}
	return m.LastLogIndex < last.Index
}
