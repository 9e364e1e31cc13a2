package consensus

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// retryDelay is how long a read waits before it asks again, unless the leader changes sooner.
const retryDelay = 50 * time.Millisecond

// confirmation is the position of a leader that a majority has just confirmed.
type confirmation struct {
	// Index is the last committed command at the time the confirmation began. A store that has applied it shows every write
	// that was acknowledged by then.
	Index uint64
	// Term is the leader's term, and Commit is its last committed entry. CommitTerm is the term of that entry, or zero if
	// the entry is only in a snapshot.
	Term, Commit, CommitTerm uint64
}

// Linearize returns when the local store has applied everything that was committed before the call, so that a read
// of it is linearizable. While there is no leader it waits for one. It fails with ErrNoQuorum or ErrClosed.
func (s *Server) Linearize(ctx context.Context) error { return s.reads.linearize(ctx) }

// reads makes reads of the local store linearizable.
type reads struct {
	life       *lifetime
	leadership *leadership
	members    *membership
	peers      *peers
	raft       *raft.Raft
	store      *fsm.Store
	entries    commandIndex
	confirm    *sharedCall[confirmation] // used only while this server is the leader
	caughtUp   atomic.Bool               // linearize has succeeded once
}

func newReads(members *membership, store *fsm.Store, logs raft.LogStore) *reads {
	r := &reads{
		life: members.life, leadership: members.leadership, members: members, peers: members.peers, raft: members.raft,
		store: store, entries: commandIndex{logs: logs},
	}
	r.confirm = &sharedCall[confirmation]{call: r.confirmLeader, spawn: r.life.spawn}
	return r
}

func (r *reads) linearize(ctx context.Context) error {
	ctx, cancel := r.life.bounded(ctx)
	defer cancel()
	return r.catchUp(ctx)
}

// catchUp is linearize without a time limit of its own. ctx must end when the server closes.
func (r *reads) catchUp(ctx context.Context) error {
	for {
		changed := r.leadership.changed.wait()
		index, err := r.readIndex(ctx)
		if err == nil && !seededbugs.On(seededbugs.ReadBeforeApplied) {
			err = r.store.WaitApplied(ctx, index)
		}
		if err == nil {
			r.caughtUp.Store(true)
			return nil
		}
		// Every error is retried until ctx ends, and only the last one is reported.
		if !sleep.OrWake(ctx, retryDelay, changed) {
			return noQuorum(ctx, err)
		}
	}
}

// readIndex returns the index that the local store must reach for a linearizable read. A follower asks the leader for it.
func (r *reads) readIndex(ctx context.Context) (uint64, error) {
	_, address, self := r.leadership.leader()
	switch {
	case self:
		c, err := r.confirm.do(ctx)
		return c.Index, err
	case address == "":
		return 0, r.leadership.notLeader()
	}
	a, err := r.peers.ask(ctx, address, askIndex)
	return a.Index, err
}

// confirmLeader checks that this server is still the leader. It must read the commit index before it asks the majority.
// Their answers then prove that no newer leader existed when the index was read, so the index covers every write that had
// been acknowledged by then.
func (r *reads) confirmLeader() (confirmation, error) {
	ctx, cancel := r.life.bounded(context.Background())
	defer cancel()
	term, err := r.leadership.settle(ctx)
	if err != nil {
		return confirmation{}, err
	}
	c := confirmation{Term: term, Commit: r.raft.CommitIndex()}
	if err := r.confirmTerm(ctx, term); err != nil {
		return confirmation{}, err
	}
	if !r.leadership.leads() || r.raft.CurrentTerm() != term {
		return confirmation{}, r.leadership.notLeader()
	}
	c.Index, err = r.entries.upTo(c.Commit, r.store)
	if err != nil {
		return confirmation{}, err
	}
	c.CommitTerm, err = r.entries.term(c.Commit)
	return c, err
}

// confirmTerm asks the voters for their terms, and fails unless a majority is still in term. Such a majority proves that no
// newer leader had been elected when it answered. The library's VerifyLeader does not prove that, because it counts
// responses to older messages.
func (r *reads) confirmTerm(ctx context.Context, term uint64) error {
	if seededbugs.On(seededbugs.StaleRead) {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters := r.members.voters()
	votes := make(chan bool, len(voters))
	for _, v := range voters {
		if v.ID == r.leadership.self.id {
			votes <- true
			continue
		}
		asked := r.life.spawn(func() {
			a, err := r.peers.ask(ctx, string(v.Address), askState)
			// A voter that does not answer counts as not confirming the term.
			votes <- err == nil && a.ID == string(v.ID) && a.Term == term
		})
		if !asked {
			return ErrClosed
		}
	}
	confirmed := 0
	for range voters {
		select {
		case vote := <-votes:
			if vote {
				confirmed++
			}
		case <-ctx.Done():
			return noQuorum(ctx, nil)
		}
		if confirmed > len(voters)/2 {
			return nil
		}
	}
	return ErrNoQuorum
}

// commandIndex finds the last command among the committed entries. A store applies only commands, so a wait for any other
// type of entry could last forever.
type commandIndex struct {
	logs raft.LogStore

	mu   sync.Mutex
	seen uint64 // guarded by mu; the entries up to this index have been examined
	last uint64 // guarded by mu; the last command among them
}

// upTo returns the index of the last command at or before the committed entry commit, or that of a later committed command.
// Entries that have been compacted out of the log are in a snapshot, so store has already applied them.
func (c *commandIndex) upTo(commit uint64, store *fsm.Store) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := commit; i > c.seen; i-- {
		var l raft.Log
		err := c.logs.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			c.last = max(c.last, store.View().Index())
			break
		}
		if err != nil {
			return 0, err
		}
		if l.Type == raft.LogCommand {
			c.last = i
			break
		}
	}
	c.seen = max(c.seen, commit)
	return c.last, nil
}

// term returns the term of the entry at index, or zero if it is no longer in the log.
func (c *commandIndex) term(index uint64) (uint64, error) {
	var l raft.Log
	err := c.logs.GetLog(index, &l)
	if errors.Is(err, raft.ErrLogNotFound) {
		return 0, nil
	}
	return l.Term, err
}
