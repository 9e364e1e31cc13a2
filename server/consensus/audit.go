package consensus

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

// keptDigests is the number of recent entries whose digest a server remembers. That is enough for a peer that lags a
// little.
const keptDigests = 4096

// digests remembers which digest the state had after each of the latest entries.
type digests struct {
	mu   sync.Mutex
	ring [keptDigests]indexedDigest // by index modulo its length; guarded by mu
}

type indexedDigest struct {
	index  uint64
	digest string
}

func (d *digests) add(v fsm.View) {
	seen := indexedDigest{v.Index(), v.Digest()}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ring[seen.index%keptDigests] = seen
}

// at returns the digest after the entry at index, if it is remembered.
func (d *digests) at(index uint64) (digest string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	seen := d.ring[index%keptDigests]
	return seen.digest, seen.digest != "" && seen.index == index
}

// auditor compares this server's state with the other servers' states, and stops this server if it is the odd one out. If
// equal logs produce different states, there is a fault in the memory, the disk or the program. The idea comes from LiteFS.
type auditor struct {
	cfg     Config
	life    *lifetime
	members *membership
	store   *fsm.Store
	digests *digests
}

// loop audits at once, and then every Timing.Audit.
func (a *auditor) loop() {
	for {
		a.round()
		if !sleep.For(a.life.ctx, a.cfg.Timing.Audit) {
			return
		}
	}
}

// round asks each voter for its digest, and quarantines this server if it is the one that has diverged.
func (a *auditor) round() {
	voters := a.members.voters()
	verdict := verdict{voters: len(voters)}
	leader, _, self := a.members.leadership.leader()
	verdict.leads = self
	for _, v := range voters {
		if v.ID == a.members.leadership.self.id {
			continue
		}
		difference, err := a.compare(v)
		if err != nil || difference == "" {
			continue // it agrees, is down, or is too far ahead or behind to compare in this round
		}
		verdict.differ++
		verdict.fromLeader = verdict.fromLeader || nameOf(v.ID) == leader
		a.cfg.Log.Error("this server's state differs from another server's", "peer", string(v.ID), "difference", difference)
		if verdict.selfHasDiverged() {
			// quarantine exits the process, even if it cannot write its marker file.
			a.quarantine(fmt.Errorf("%w: %s", ErrDiverged, difference))
			return
		}
	}
}

// compare describes how the state of v differs from this server's at the same entry. The result is empty if the states are
// equal. It is also empty, without an error, if another server answers at v's address, if the answer has no digest, or if
// this server does not remember its own digest for that entry.
func (a *auditor) compare(v raft.Server) (difference string, err error) {
	ctx, cancel := a.life.bounded(context.Background())
	defer cancel()
	theirs, err := a.members.peers.ask(ctx, string(v.Address), askDigest)
	if err != nil || theirs.ID != string(v.ID) || theirs.Digest == "" {
		return "", err
	}
	if err := a.store.WaitApplied(ctx, theirs.Index); err != nil {
		return "", err
	}
	mine, ok := a.digests.at(theirs.Index)
	if !ok || mine == theirs.Digest {
		return "", nil
	}
	return fmt.Sprintf("after log entry %d, the state digest is %s on this server but %s on %s", theirs.Index, mine, theirs.Digest, v.ID), nil
}

// verdict sums up the answers of one round.
type verdict struct {
	voters int
	// differ is the number of voters with a different state, and fromLeader is true if the leader is one of them. leads is
	// true if this server is the leader.
	differ     int
	leads      bool
	fromLeader bool
}

// selfHasDiverged reports whether this server is the one that went wrong. That is the case if a majority has a different
// state, or if the leader has a different state and too few voters are left to form a majority with this server's state.
func (v verdict) selfHasDiverged() bool {
	majority := v.voters/2 + 1
	if v.differ >= majority {
		return true
	}
	return v.fromLeader && !v.leads && v.voters-v.differ < majority
}

// divergedFile marks the data directory of a server that has diverged. It contains the reason.
const divergedFile = "diverged"

// quarantine exits the process, after leaving a marker that keeps the next process from serving the same state.
func (a *auditor) quarantine(reason error) {
	path := filepath.Join(a.cfg.DataDir, divergedFile)
	writeErr := datadir.WriteFile(path, []byte(reason.Error()+"\n"))
	a.cfg.Fatal(errors.Join(reason, writeErr)) // the server must stop even if the marker could not be written
}

// checkQuarantine fails with ErrDiverged if the server of this data directory was stopped because it had diverged.
func checkQuarantine(dir string) error {
	reason, err := os.ReadFile(filepath.Join(dir, divergedFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w: it was stopped with this error: %s", ErrDiverged, reason)
}
