package consensus

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// incoming passes the messages of other servers to raft, and corrects them on the way. Raft gets them one at a time, from
// one goroutine.
type incoming struct {
	messages <-chan raft.RPC           // from the network
	injected chan raft.RPC             // from elsewhere in this package
	consumer chan raft.RPC             // to raft
	logs     raft.LogStore             // raft's
	raft     atomic.Pointer[raft.Raft] // nil until it runs
	stop     <-chan struct{}
	wg       sync.WaitGroup
}

func newIncoming(messages <-chan raft.RPC, logs raft.LogStore, stop <-chan struct{}) *incoming {
	in := &incoming{
		messages: messages, injected: make(chan raft.RPC), consumer: make(chan raft.RPC), logs: logs, stop: stop,
	}
	in.wg.Go(in.pump)
	return in
}

// attach records the running raft instance that consumes the messages.
func (in *incoming) attach(r *raft.Raft) { in.raft.Store(r) }

// pump passes messages on to raft. No other goroutine does that, so pump knows which messages raft has seen.
func (in *incoming) pump() {
	for {
		select {
		case rpc := <-in.messages:
			in.deliver(rpc)
		case rpc := <-in.injected:
			in.deliver(rpc)
		case <-in.stop:
			return
		}
	}
}

// deliver applies the workarounds for the message's type, and forwards the message unless it has been answered already.
func (in *incoming) deliver(rpc raft.RPC) {
	switch message := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if !seededbugs.On(seededbugs.NoCommitClamp) {
			clampCommit(message)
		}
		in.trimAppliedEntries(message)
	case *raft.InstallSnapshotRequest:
		if in.alreadyApplied(message) && !seededbugs.On(seededbugs.OldSnapshotInstalled) {
			in.acknowledgeSnapshot(rpc, message)
		} else {
			in.install(rpc, message)
		}
		return
	case *raft.RequestVoteRequest:
		if !seededbugs.On(seededbugs.StrangersRefused) {
			in.allowUnknownCandidate(message)
		}
	case *raft.RequestPreVoteRequest:
		if !seededbugs.On(seededbugs.StrangersRefused) && in.shouldGrantPreVote(message) {
			rpc.Respond(nil, errOldServer) // the candidate counts this error as a granted pre-vote
			return
		}
	}
	in.forward(rpc)
}

// forward gives raft a message. It returns false if the transport is closed.
func (in *incoming) forward(rpc raft.RPC) bool {
	select {
	case in.consumer <- rpc:
		return true
	case <-in.stop:
		return false
	}
}

// exchange gives raft a message and returns its answer.
func (in *incoming) exchange(message any, rest io.Reader) (any, error) {
	answer := make(chan raft.RPCResponse, 1)
	if !in.forward(raft.RPC{Command: message, Reader: rest, RespChan: answer}) {
		return nil, raft.ErrRaftShutdown
	}
	select {
	case a := <-answer:
		return a.Response, a.Error
	case <-in.stop:
		return nil, raft.ErrRaftShutdown
	}
}

// clampCommit lowers the leader's commit index to the last entry that the message covers (Raft paper, figure 2). Entries
// that this server has beyond that point may come from an old leader and conflict with the committed ones, so they must not
// be applied.
func clampCommit(a *raft.AppendEntriesRequest) {
	last := a.PrevLogEntry
	if n := len(a.Entries); n > 0 {
		last = a.Entries[n-1].Index
	}
	a.LeaderCommitIndex = min(a.LeaderCommitIndex, last)
}

// inject gives raft a message that did not arrive through the library's transport. The response is discarded.
func (in *incoming) inject(message any) {
	select {
	case in.injected <- raft.RPC{Command: message, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-in.stop:
	}
}
