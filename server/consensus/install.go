package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// install lets raft install the leader's snapshot, repairs the log, and only then responds to the leader. Raft gets no
// other message in the meantime, so nothing else writes to the log.
//
// The library leaves the old log as it is (hashicorp/raft#697), which causes two problems. If the log conflicts with the
// snapshot's last entry, the follower rejects everything that the leader sends next, and gets the snapshot again forever.
// It would also send the entries before the conflict to others if it became the leader. If the log ends before the
// snapshot, the next entries leave a gap, which the next start would report as damage. Raft's rule is to discard such a log
// (Raft paper, figure 13, point 7). Entries after the snapshot's last one are replaced when the leader sends new ones; see
// trimAppliedEntries.
func (in *incoming) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	logMatches, err := in.logMatchesSnapshot(req) // check first, because the entry may be gone after the installation
	if err != nil {
		rpc.Respond(nil, err)
		return
	}
	// An error from the installation or the repair goes to the leader in the response.
	answer, err := in.exchange(rpc.Command, rpc.Reader)
	response, ok := answer.(*raft.InstallSnapshotResponse)
	installed := ok && err == nil && response.Success
	if installed && !logMatches && !seededbugs.On(seededbugs.OldLogKept) {
		err = deleteUpTo(in.logs, req.LastLogIndex)
	}
	rpc.Respond(answer, err)
}

// logMatchesSnapshot reports whether the log has the snapshot's last entry. If it does, all entries before that one match
// too.
func (in *incoming) logMatchesSnapshot(req *raft.InstallSnapshotRequest) (bool, error) {
	var entry raft.Log
	err := in.logs.GetLog(req.LastLogIndex, &entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return entry.Term == req.LastLogTerm, nil
}

// deleteUpTo removes the log's entries up to and including the index upTo.
func deleteUpTo(logs raft.LogStore, upTo uint64) error {
	first, err := logs.FirstIndex()
	if err != nil {
		return err
	}
	last, err := logs.LastIndex()
	if err != nil || last == 0 || first > upTo {
		return err
	}
	return logs.DeleteRange(first, min(last, upTo))
}

// repairLog finishes, at startup, the work of an install that a crash has interrupted. It empties a log that does not reach
// the newest snapshot or that conflicts with it.
func repairLog(logs raft.LogStore, snapshots raft.SnapshotStore) error {
	if seededbugs.On(seededbugs.OldLogKept) {
		return nil
	}
	kept, err := snapshots.List()
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	last, err := logs.LastIndex()
	if err != nil || last == 0 || len(kept) == 0 {
		return err
	}
	newest := kept[0]

	// An entry that cannot be read is ignored here, because disk.Verify reports it later.
	var lastEntry, entryAtSnapshot raft.Log
	lastErr := logs.GetLog(last, &lastEntry)
	atSnapshotErr := logs.GetLog(newest.Index, &entryAtSnapshot)

	endsBeforeSnapshot := last < newest.Index
	// Terms never decrease within a log, so entries from an older term cannot follow the snapshot.
	endsInOlderTerm := lastErr == nil && lastEntry.Term < newest.Term
	conflicts := atSnapshotErr == nil && entryAtSnapshot.Term != newest.Term
	if endsBeforeSnapshot || endsInOlderTerm || conflicts {
		return deleteUpTo(logs, last)
	}
	return nil
}
