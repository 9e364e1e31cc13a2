package consensus

import (
	"errors"
	"fmt"

	"github.com/holt-project/holt/server/consensus/disk"
)

// The errors of Propose, Linearize and the membership changes. Compare them with errors.Is.
var (
	// ErrNotLeader means that another server is the leader, or that there is no leader. Nothing was applied. The error is a
	// *NotLeaderError. Its text must not change, because servers recognize it in each other's responses.
	ErrNotLeader = errors.New("this server is not the leader")
	// ErrUnknownOutcome means that the ops may have been applied, or may be applied later.
	ErrUnknownOutcome = errors.New("the outcome of the write is unknown")
	// ErrNoQuorum means that a majority of the servers did not answer in time. Nothing was applied.
	ErrNoQuorum = errors.New("a majority of the servers did not answer in time")
	// ErrOverloaded means that too many writes are already waiting. Nothing was applied.
	ErrOverloaded = errors.New("too many writes are waiting")
	// ErrTooLarge means that one proposal is over MaxProposal. Nothing was applied.
	ErrTooLarge = errors.New("the write is too large")
	// ErrDiskFull means that the servers' disks have room only for deletions and the writes that these need. Propose returns
	// it in the result of the op, which was not applied.
	ErrDiskFull = errors.New("the disk is full")
	// ErrClosed means that the server is closed or about to close. Nothing was applied.
	ErrClosed = errors.New("this server is shutting down")
	// ErrNameTaken means that a live server with the same name exists at another address.
	ErrNameTaken = errors.New("a running server already has this name")
	// ErrLeftBehind means that a server's data belongs to another Raft lineage, usually because the cluster has since been
	// recovered from another server. The server can join only with an empty data directory.
	ErrLeftBehind = errors.New("the server's data comes from a different Raft history than the cluster's")
	// ErrIncompatible means that a joining server's build lacks a format or a kind that the cluster uses.
	ErrIncompatible = errors.New("the server's version of Holt is incompatible with the cluster")
	// ErrUnsupportedResource means that a member does not know a resource, or cannot be asked. Propose returns it in the
	// result of the op, which was not applied.
	ErrUnsupportedResource = errors.New("a new kind can be used only when all servers support it")
	// ErrNotMember means that the cluster has no server with that name.
	ErrNotMember = errors.New("there is no such server in the cluster")
	// ErrLastVoter means that removing the server would leave no voter.
	ErrLastVoter = errors.New("it is the last voter")
	// ErrQuorumAtRisk means that after removing the server, the live voters would not be a majority.
	ErrQuorumAtRisk = errors.New("the cluster would lose its majority")
	// ErrNoTransferTarget means that leadership cannot be transferred to the requested server or, if none was requested, to
	// any server.
	ErrNoTransferTarget = errors.New("leadership cannot be handed over")
	// ErrUnreachable means that the server that wants to join does not answer at its address.
	ErrUnreachable = errors.New("the server does not answer at its address")
)

// The errors of Open, apart from mistakes in its Config.
var (
	// ErrInUse means that another process holds the data directory.
	ErrInUse = disk.ErrInUse
	// ErrForeign means that the data directory belongs to another cluster or server.
	ErrForeign = errors.New("the data directory belongs to another cluster or server")
	// ErrDamaged means that the data directory cannot be read. If other servers have the state, the server can join again
	// with an empty directory.
	ErrDamaged = disk.ErrDamaged
	// ErrMissingKey means that the data directory is intact, but encrypted with a key that Config.Keys lacks. The error
	// includes the key's ID.
	ErrMissingKey = disk.ErrMissingKey
)

// ErrDiverged means that the same log has produced a different state on this server than on the others. From then on, Open
// fails with it too.
var ErrDiverged = errors.New("this server's state has diverged from the rest of the cluster: move its data directory " +
	"aside, and start it with --join and a token; keep that directory until the cluster is healthy")

// NotLeaderError is ErrNotLeader with the leader, if it is known.
type NotLeaderError struct {
	// Leader and Address are the leader's name and address; empty if there is none.
	Leader, Address string
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return ErrNotLeader.Error() + ", and no leader is known"
	}
	return fmt.Sprintf("%v; the leader is %s at %s", ErrNotLeader, e.Leader, e.Address)
}

// Is makes errors.Is(err, ErrNotLeader) true.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }
