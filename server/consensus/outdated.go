package consensus

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// alreadyApplied reports whether this server has already applied everything in the snapshot. A delayed snapshot can arrive
// long after its sender has moved on, and the library would roll the state back to it. Reads that have finished waiting
// would then see old data. The entries that have been compacted since would also be missing, which crashes the process.
func (in *incoming) alreadyApplied(m *raft.InstallSnapshotRequest) bool {
	r := in.raft.Load()
	if r == nil {
		return false // raft has not started, so it is not consuming messages either
	}
	in.flush()
	return m.LastLogIndex <= r.AppliedIndex() && m.Term >= r.CurrentTerm()
}

// flush returns once raft has processed all earlier messages. To find out, it sends a message that has no effect, a
// pre-vote request without an ID or a term, and waits for the response.
func (in *incoming) flush() {
	_, _ = in.exchange(&raft.RequestPreVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
	}, nil) // a failure shows in the next message
}

// acknowledgeSnapshot responds as if the snapshot had been installed. That is safe because this server has applied the same
// entries.
func (in *incoming) acknowledgeSnapshot(rpc raft.RPC, m *raft.InstallSnapshotRequest) {
	in.wg.Go(func() {
		_, err := io.Copy(io.Discard, rpc.Reader) // otherwise the unread bytes would be parsed as the next message
		rpc.Respond(&raft.InstallSnapshotResponse{Term: m.Term, Success: err == nil}, err)
	})
}

// trimAppliedEntries turns off raft's consistency check for a message whose previous entry is already applied here and has
// been compacted out of the log. It also drops the message's entries that are already applied.
//
// The library rejects such a message, even if its own snapshot ends with that entry. The leader then goes back to older and
// older entries, and finally sends a snapshot of what this server already has. Skipping the check is safe, because a leader
// of this term or a later one has every entry that has been applied anywhere, so the two logs agree at that entry.
func (in *incoming) trimAppliedEntries(m *raft.AppendEntriesRequest) {
	r := in.raft.Load()
	if r == nil || seededbugs.On(seededbugs.OldLogKept) || m.PrevLogEntry == 0 || m.Term < r.CurrentTerm() {
		return
	}
	applied := r.AppliedIndex()
	if m.PrevLogEntry > applied {
		return
	}
	var previous raft.Log
	err := in.logs.GetLog(m.PrevLogEntry, &previous)
	// If the entry exists, or cannot be read for another reason, raft checks the unchanged message itself.
	if !errors.Is(err, raft.ErrLogNotFound) {
		return
	}

	for len(m.Entries) > 0 && m.Entries[0].Index <= applied {
		m.Entries = m.Entries[1:]
	}
	// Raft does not check the previous entry if its index is zero.
	m.PrevLogEntry = 0
	m.PrevLogTerm = 0
}
