package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
)

// targetPollInterval is how often the target of a handover is asked for its progress.
const targetPollInterval = 20 * time.Millisecond

// handover gives leadership to another server (Ongaro's dissertation, section 3.10). It avoids the library's own transfer,
// whose interruption may leave a leader that rejects all writes (hashicorp/raft#696). Here nothing outlives the call: new
// entries are held back, the target catches up, and the leader asks it to start an election at once.
type handover struct {
	life       *lifetime
	leadership *leadership
	members    *membership
	peers      *peers
	proposer   *proposer
	trans      *transport
	raft       *raft.Raft
}

// transferToAny transfers leadership to the voter with the newest log, or to the next one if that voter cannot take over.
func (h *handover) transferToAny(ctx context.Context) error {
	return h.tryCandidates(ctx, h.transferTo)
}

// awaitSuccessor waits until the next leader has reached this server. A server that closed its port before that would not learn
// who leads, and could not forward the writes that it has accepted.
func (h *handover) awaitSuccessor(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*h.leadership.cfg.timers.current().Election)
	defer cancel()
	for {
		changed := h.leadership.changed.wait()
		if !h.leadership.leaderless() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("no other server has announced itself as the leader: %w", context.Cause(ctx))
		}
	}
}

// forceElection makes another server start an election at once. It works even while raft's main loop is stuck in a disk
// write. In that state this server would not notice the election, so it asks the target for its term.
func (h *handover) forceElection(ctx context.Context) error {
	term := h.raft.CurrentTerm()
	return h.tryCandidates(ctx, func(ctx context.Context, target raft.Server) error {
		if err := h.sendTimeoutNow(target); err != nil {
			return err
		}
		return h.awaitCandidacy(ctx, target, term)
	})
}

// awaitCandidacy waits until the target has moved past term. The target first has to write its new term to disk. If another
// server were asked to take over in that time, the two would split the vote, because this server cannot vote while its disk
// hangs.
func (h *handover) awaitCandidacy(ctx context.Context, target raft.Server, term uint64) error {
	timing := h.leadership.cfg.timers.current()
	ctx, cancel := context.WithTimeout(ctx, timing.Election)
	defer cancel()
	for {
		state, err := h.peers.ask(ctx, string(target.Address), askState)
		if err != nil {
			return fmt.Errorf("ask %s for its term: %w", target.ID, err)
		}
		if state.Term > term {
			return nil
		}
		if !sleep.For(ctx, targetPollInterval) {
			return fmt.Errorf("%s did not start an election", target.ID)
		}
	}
}

// tryCandidates calls try for one voter after another, beginning with the voter that has the newest log. It returns nil as
// soon as a call succeeds or this server has stopped leading, and also if there are no other voters. Otherwise it returns
// the errors of all voters, including those that did not answer.
func (h *handover) tryCandidates(ctx context.Context, try func(context.Context, raft.Server) error) error {
	candidates, errs := h.candidates(ctx)
	for _, c := range candidates {
		err := try(ctx, c)
		if err == nil || !h.leadership.leads() {
			return nil
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

// candidates returns the other voters that answer in time, with the longest log first. errs has an error for each voter
// that does not answer.
func (h *handover) candidates(ctx context.Context) (candidates []raft.Server, errs error) {
	cfg := h.leadership.cfg
	ctx, cancel := context.WithTimeout(ctx, cfg.timers.current().Election)
	defer cancel()
	var reachable []raft.Server
	for _, v := range h.members.voters() {
		if h.members.inContact(v.ID) { // asking a dead voter would use up the others' time
			reachable = append(reachable, v)
		} else if v.ID != h.leadership.self.id {
			errs = errors.Join(errs, fmt.Errorf("%w: %s does not answer", ErrNoTransferTarget, v.ID))
		}
	}
	last := map[raft.ServerID]uint64{}
	for r := range h.peers.askAll(ctx, reachable, askState) {
		if r.err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s: %w", r.server.ID, r.err))
			continue
		}
		if len(candidates) == 0 {
			// Only the first answer may take the raised timeout. The others get the configured timeout from now on.
			timer := time.AfterFunc(cfg.Timing.Election, cancel)
			defer timer.Stop()
		}
		last[r.server.ID] = r.Last
		candidates = append(candidates, r.server)
	}
	slices.SortFunc(candidates, func(a, b raft.Server) int { return cmp.Compare(last[b.ID], last[a.ID]) })
	return candidates, errs
}

// transferTo transfers leadership to one voter. It returns once this server has stepped down. After an error this server is
// still the leader, unless it has lost leadership for another reason.
func (h *handover) transferTo(ctx context.Context, target raft.Server) error {
	ctx, cancel := h.life.bounded(ctx)
	defer cancel()
	release := h.proposer.hold() // new proposals wait, and then find the new leader
	defer release()
	if err := h.awaitCatchUp(ctx, target); err != nil {
		return fmt.Errorf("%s has not caught up: %w", target.ID, err)
	}
	changed := h.leadership.changed.wait()
	if err := h.sendTimeoutNow(target); err != nil {
		return err
	}
	return h.awaitStepDown(ctx, target, changed)
}

// electIfOnlyVoter starts an election at once if this server is the only voter, because there is no other leader to wait
// for.
func (h *handover) electIfOnlyVoter() {
	if v := h.members.voters(); len(v) == 1 && v[0].ID == h.leadership.self.id {
		h.startElection()
	}
}

// startElection makes this server start an election at once.
func (h *handover) startElection() { h.trans.in.inject(h.timeoutNowRequest()) }

// sendTimeoutNow tells the target to start an election at once, without a pre-vote.
func (h *handover) sendTimeoutNow(target raft.Server) error {
	if err := h.trans.TimeoutNow(target.ID, target.Address, h.timeoutNowRequest(), &raft.TimeoutNowResponse{}); err != nil {
		return fmt.Errorf("ask %s to take over: %w", target.ID, err)
	}
	return nil
}

func (h *handover) timeoutNowRequest() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(h.leadership.self.id),
		Addr:            []byte(h.leadership.cfg.Address),
	}}
}

// awaitStepDown waits until this server has stopped leading. changed must have been obtained before sendTimeoutNow.
func (h *handover) awaitStepDown(ctx context.Context, target raft.Server, changed <-chan struct{}) error {
	timeout := time.NewTimer(2 * h.leadership.cfg.timers.current().Election)
	defer timeout.Stop()
	for h.leadership.leads() {
		select {
		case <-changed:
			changed = h.leadership.changed.wait()
		case <-timeout.C:
			return fmt.Errorf("%s did not win the election in time", target.ID)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// awaitCatchUp waits until the target has every entry of this server.
func (h *handover) awaitCatchUp(ctx context.Context, target raft.Server) error {
	for {
		// A failed question is repeated. If ctx ends first, the last error is returned with the cause.
		a, err := h.peers.ask(ctx, string(target.Address), askState)
		if err == nil && a.ID == string(target.ID) && a.Last >= h.raft.LastIndex() {
			return nil
		}
		if !sleep.OrWake(ctx, targetPollInterval, h.leadership.changed.wait()) {
			return errors.Join(context.Cause(ctx), err)
		}
		if !h.leadership.leads() {
			return h.leadership.notLeader()
		}
	}
}
