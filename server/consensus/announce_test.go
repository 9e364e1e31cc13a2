package consensus

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestAnnouncements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var commit uint64
		var sent [][3]uint64 // the previous entry, its term, and the commit index
		var failure error
		answer := make(chan struct{})
		a := &announcer{
			followers: map[raft.ServerID]*uninformed{},
			committed: func(term uint64) uint64 { return map[uint64]uint64{3: commit}[term] },
			send: func(_ raft.ServerID, _ raft.ServerAddress, m *raft.AppendEntriesRequest) error {
				sent = append(sent, [3]uint64{m.PrevLogEntry, m.PrevLogTerm, m.LeaderCommitIndex})
				<-answer
				return failure
			},
		}
		accept := func(term, index uint64) {
			a.accepted("f", "f:1", &raft.AppendEntriesRequest{Term: term, PrevLogEntry: index - 1, PrevLogTerm: 1,
				LeaderCommitIndex: index - 1, Entries: []*raft.Log{{Index: index, Term: 2}}})
		}
		expect := func(when string, want ...[3]uint64) {
			t.Helper()
			synctest.Wait()
			if !slices.Equal(sent, want) {
				t.Fatalf("%s: sent %v, want %v", when, sent, want)
			}
			sent = nil
		}
		resume := a.postpone()
		for commit = 1; commit < 10; commit++ {
			accept(3, commit)
		}
		expect("during a stream of entries")
		resume()
		expect("after the stream, with the follower one entry behind", [3]uint64{9, 2, 9})
		accept(3, 10)
		expect("while an announcement is in flight")
		close(answer)
		expect("after its answer", [3]uint64{10, 2, 10})
		accept(3, 11)
		expect("before the commit")
		commit = 11
		failure = net.ErrClosed
		a.remind("f")
		expect("after a heartbeat, for a commit without a proposal", [3]uint64{11, 2, 11})
		failure = nil
		a.remind("f")
		expect("after a heartbeat, for a lost announcement", [3]uint64{11, 2, 11})
		a.remind("f")
		expect("after a heartbeat, with nothing new")
		commit = 12
		accept(2, 12)
		expect("for an entry that was sent in an earlier term")
		a.close()
		accept(3, 12)
		expect("after close")
	})
}
