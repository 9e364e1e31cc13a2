package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// announcer notifies followers of a commit when no further entry is about to carry the commit index to them. The library
// would wait for its CommitTimeout. An announcement is an AppendEntries without entries, so it needs no message of its own.
// After each heartbeat, remind repeats a lost announcement, and announces the commits that no proposal has caused.
type announcer struct {
	// committed returns the commit index if this server leads in term, and zero otherwise.
	committed func(term uint64) uint64
	send      func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest) error
	wg        sync.WaitGroup

	mu        sync.Mutex
	followers map[raft.ServerID]*uninformed // guarded by mu, like the rest; a follower is removed once it is up to date
	proposing int                           // the number of postpone calls that have not resumed yet
	closed    bool
}

// uninformed is a follower that has entries and does not know yet that they are committed.
type uninformed struct {
	address raft.ServerAddress
	// known is the template for an announcement. Its previous entry is the follower's last entry, and its commit index is
	// the last one that the follower has received.
	known   raft.AppendEntriesRequest
	sending bool
}

// accepted notes a message that the follower has accepted.
func (a *announcer) accepted(id raft.ServerID, address raft.ServerAddress, m *raft.AppendEntriesRequest) {
	known := *m
	if n := len(m.Entries); n > 0 {
		known.PrevLogEntry = m.Entries[n-1].Index
		known.PrevLogTerm = m.Entries[n-1].Term
		known.Entries = nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	f := a.followers[id]
	if f == nil {
		f = &uninformed{}
		a.followers[id] = f
	}
	f.address = address
	f.known = known
	a.announce(id, f)
}

// postpone holds announcements back while entries are proposed, because each entry carries the commit index.
func (a *announcer) postpone() (resume func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.proposing++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.proposing--
		for id, f := range a.followers {
			a.announce(id, f)
		}
	}
}

// remind sends the follower an announcement if one is due.
func (a *announcer) remind(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f := a.followers[id]; f != nil {
		a.announce(id, f)
	}
}

// announce sends the commit index if the follower does not know it yet. At most one announcement to a follower is in flight
// at a time. The caller holds mu.
func (a *announcer) announce(id raft.ServerID, f *uninformed) {
	if a.closed || a.proposing > 0 || f.sending {
		return
	}
	if f.known.LeaderCommitIndex >= f.known.PrevLogEntry {
		delete(a.followers, id)
		return
	}
	commit := min(a.committed(f.known.Term), f.known.PrevLogEntry)
	if commit <= f.known.LeaderCommitIndex {
		return
	}
	f.sending = true
	address := f.address
	m := f.known
	m.LeaderCommitIndex = commit
	a.wg.Go(func() {
		err := a.send(id, address, &m)
		a.mu.Lock()
		defer a.mu.Unlock()
		f.sending = false
		if err != nil {
			return // a retry waits for a heartbeat, so a dead follower causes no loop
		}
		if f.known.Term == m.Term {
			f.known.LeaderCommitIndex = max(f.known.LeaderCommitIndex, commit)
		}
		a.announce(id, f)
	})
}

// close prevents new announcements, and waits for the ones in flight.
func (a *announcer) close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.wg.Wait()
}

// committed implements announcer.committed. It must read the commit index before it checks the term. In the other order,
// the index could come from a later leader, and cover different entries than the follower has accepted.
func (t *transport) committed(term uint64) uint64 {
	r := t.in.raft.Load()
	if r == nil {
		return 0
	}
	commit := r.CommitIndex()
	if r.State() == raft.Leader && r.CurrentTerm() == term {
		return commit
	}
	return 0
}

// announce implements announcer.send. It ignores the response, because the library's own messages will run into the same
// rejection or newer term, and handle it.
func (t *transport) announce(id raft.ServerID, to raft.ServerAddress, m *raft.AppendEntriesRequest) error {
	return t.inner.AppendEntries(id, destination(id, to), m, &raft.AppendEntriesResponse{})
}
