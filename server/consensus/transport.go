package consensus

import (
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// transport sits between raft and the library's network transport, and works around the library's bugs. See DESIGN.md.
type transport struct {
	inner libraryTransport
	in    *incoming
	limit int64 // the size limit of a message with several entries, in bytes
	stop  chan struct{}
	once  sync.Once

	commits *announcer
	// onHeartbeat is called when any server has answered a heartbeat. It must not block.
	onHeartbeat atomic.Pointer[func()]

	mu        sync.Mutex
	followers map[raft.ServerID]*followerState // guarded by mu
	// transfers holds the snapshots that are being sent; guarded by mu.
	transfers map[*raft.InstallSnapshotRequest]bool
}

// libraryTransport is the part of raft.NetworkTransport that transport uses.
type libraryTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

func newTransport(inner libraryTransport, logs raft.LogStore, limit int64) *transport {
	t := &transport{
		inner:     inner,
		limit:     limit,
		stop:      make(chan struct{}),
		followers: map[raft.ServerID]*followerState{},
		transfers: map[*raft.InstallSnapshotRequest]bool{},
	}
	t.in = newIncoming(inner.Consumer(), logs, t.stop)
	t.commits = &announcer{committed: t.committed, send: t.announce, followers: map[raft.ServerID]*uninformed{}}
	return t
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.in.consumer }

// SetHeartbeatHandler implements raft.Transport. It ignores the handler, so heartbeats take the same path as all other
// messages. The fast path would race with raft's main loop.
func (t *transport) SetHeartbeatHandler(handler func(raft.RPC)) {
	if seededbugs.On(seededbugs.HeartbeatFastPath) {
		t.inner.SetHeartbeatHandler(handler)
	}
}

// LocalAddr implements raft.Transport.
func (t *transport) LocalAddr() raft.ServerAddress { return t.inner.LocalAddr() }

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	return t.inner.AppendEntriesPipeline(id, destination(id, to))
}

// maxHeartbeatWait limits how long entries wait for a server that does not answer heartbeats.
const maxHeartbeatWait = time.Minute

// AppendEntries implements raft.Transport. It may shorten args.Entries to the delivered ones.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	follower := t.follower(id)
	send := func(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		err := t.inner.AppendEntries(id, destination(id, to), args, resp)
		if err == nil {
			follower.lastContact.Store(time.Now().UnixNano())
		}
		return err
	}

	isHeartbeat := args.PrevLogEntry == 0 && len(args.Entries) == 0
	if isHeartbeat {
		follower.address.endChange(to)
		err := send(args, resp)
		if err == nil {
			follower.heartbeats.raise()
			t.commits.remind(id)
			if notify := t.onHeartbeat.Load(); notify != nil {
				(*notify)()
			}
		}
		return err
	}

	sendPart := func(part *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		err := send(part, resp)
		if err == nil && resp.Success {
			follower.received(part)
		}
		return err
	}
	follower.address.sending()
	err := t.retryAfterHeartbeat(follower, func() error { return sendInParts(args, resp, t.limit, sendPart) })
	if err != nil {
		return err
	}
	if resp.Success {
		t.commits.accepted(id, to, args)
	}
	if resp.Success || resp.Term > args.Term {
		follower.address.answered(t.stop)
	}
	return nil
}

// retryAfterHeartbeat calls send. If that fails, it waits until the server answers a heartbeat again, and calls send once
// more. If the library saw each failure, it would back off for up to 10 seconds, and a server that has come back would wait
// that long for the entries that it missed.
func (t *transport) retryAfterHeartbeat(follower *followerState, send func() error) error {
	next := follower.heartbeats.wait()
	err := send()
	if err == nil {
		return nil
	}
	timer := time.NewTimer(maxHeartbeatWait)
	defer timer.Stop()
	select {
	case <-next:
		err = send()
	case <-timer.C:
	case <-t.stop:
	}
	if err != nil {
		follower.catchUpIndex.Store(0)
	}
	return err
}

// followerState is what this server, as the leader, knows about another server.
type followerState struct {
	heartbeats  signal       // raised when the server has answered a heartbeat
	lastContact atomic.Int64 // when it last answered any message, in Unix nanoseconds; zero if it never did
	// catchUpIndex is the last entry that the server has while it is catching up, and zero otherwise.
	catchUpIndex atomic.Uint64
	address      addressLock
}

// received notes a message that the server has accepted.
func (f *followerState) received(m *raft.AppendEntriesRequest) {
	if last := m.PrevLogEntry + uint64(len(m.Entries)); last < m.LeaderCommitIndex {
		f.catchUpIndex.Store(last)
	} else {
		f.catchUpIndex.Store(0)
	}
}

// neededIndexes returns the indexes after which the log is still needed: one for each snapshot that is being sent and, if
// this server leads, one for each follower that is catching up.
func (t *transport) neededIndexes(leads bool) (indexes []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for snapshot := range t.transfers {
		if !seededbugs.On(seededbugs.LogCutBehindTransfer) {
			indexes = append(indexes, snapshot.LastLogIndex)
		}
	}
	for _, f := range t.followers {
		if index := f.catchUpIndex.Load(); index != 0 && leads {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

func (t *transport) follower(id raft.ServerID) *followerState {
	t.mu.Lock()
	defer t.mu.Unlock()
	f, ok := t.followers[id]
	if !ok {
		f = &followerState{}
		t.followers[id] = f
	}
	return f
}

// lastContact returns when the server with this ID last answered this one, or the zero time if it never did.
func (t *transport) lastContact(id raft.ServerID) time.Time {
	if last := t.follower(id).lastContact.Load(); last != 0 {
		return time.Unix(0, last)
	}
	return time.Time{}
}

// forget drops the state of servers that have left the configuration.
func (t *transport) forget(isMember func(raft.ServerID) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.followers, func(id raft.ServerID, _ *followerState) bool { return !isMember(id) })
}

// interrupt unblocks the waits in AppendEntries, so that raft's goroutines can exit.
func (t *transport) interrupt() { t.once.Do(func() { close(t.stop) }) }

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	return retryOnStaleConn(func() error { return t.inner.RequestVote(id, destination(id, to), args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	return retryOnStaleConn(func() error { return t.inner.RequestPreVote(id, destination(id, to), args, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	t.follower(id).address.sending()
	t.mu.Lock()
	t.transfers[args] = true
	t.mu.Unlock()
	err := t.inner.InstallSnapshot(id, destination(id, to), args, resp, data)
	if err == nil && resp.Success {
		t.follower(id).catchUpIndex.Store(args.LastLogIndex)
	} else {
		t.follower(id).catchUpIndex.Store(0)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.transfers, args)
	return err
}

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(id raft.ServerID, a raft.ServerAddress) []byte {
	return t.inner.EncodePeer(id, a)
}

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(b []byte) raft.ServerAddress { return t.inner.DecodePeer(b) }

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest,
	resp *raft.TimeoutNowResponse) error {
	return retryOnStaleConn(func() error { return t.inner.TimeoutNow(id, destination(id, to), args, resp) })
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	t.interrupt()
	err := t.inner.Close()
	t.in.wg.Wait()
	t.commits.close()
	return err
}

// connPool is how many idle connections the library keeps to each server.
const connPool = 3

// retryOnStaleConn repeats a failed send often enough to get past every dead connection in the library's pool. Connections
// between two followers sit idle from one election to the next, and an election must not lose a round because they have died.
// Use it only for messages that may safely arrive twice. A timeout is not retried, because it does not indicate a stale
// connection.
func retryOnStaleConn(send func() error) error {
	err := send()
	for range connPool {
		if err == nil || isTimeout(err) {
			return err
		}
		err = send()
	}
	return err
}
