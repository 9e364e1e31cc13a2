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

// handover gives leadership to another server (Ongaro's dissertation, section 3.10). It avoids the library's own transfer,
// whose interruption may leave a leader that refuses all writes (hashicorp/raft#696). Here nothing outlives the call: new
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

// anybody hands over to the voter that is furthest, or to the next if that one cannot take over.
func (h *handover) anybody(ctx context.Context) error {
	return h.first(ctx, h.to)
}

// awaitSuccessor waits until the next leader has reached this server. A server that closed its port before that would not learn
// who leads, and could not forward the writes that it has accepted.
func (h *handover) awaitSuccessor(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*h.leadership.cfg.timers.now().Election)
	defer cancel()
	for changed := h.leadership.changed.wait(); h.leadership.leaderless(); changed = h.leadership.changed.wait() {
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("no other server has announced that it leads: %w", context.Cause(ctx))
		}
	}
	return nil
}

// evade makes another server start an election at once. It works while raft's loop hangs in a write. This server would not
// notice the election then, so it asks the target for its term.
func (h *handover) evade(ctx context.Context) error {
	term := h.raft.CurrentTerm()
	return h.first(ctx, func(ctx context.Context, target raft.Server) error {
		if err := h.call(target); err != nil {
			return err
		}
		return h.awaitCandidacy(ctx, target, term)
	})
}

// awaitCandidacy waits until the target has left term. The target first has to write its new term to disk. If another server
// were called in that time, the two would split the vote, because this server cannot vote while its disk hangs.
func (h *handover) awaitCandidacy(ctx context.Context, target raft.Server, term uint64) error {
	timing := h.leadership.cfg.timers.now()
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
		if !sleep.For(ctx, timing.Commit) {
			return fmt.Errorf("%s did not stand for election", target.ID)
		}
	}
}

// first tries the other voters until this server no longer leads. It begins with the voter that has the newest log.
func (h *handover) first(ctx context.Context, try func(context.Context, raft.Server) error) error {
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

// candidates returns the other voters that answer in time, ordered by the last entries of their logs. errs has an error for
// each voter that does not answer.
func (h *handover) candidates(ctx context.Context) (candidates []raft.Server, errs error) {
	cfg := h.leadership.cfg
	ctx, cancel := context.WithTimeout(ctx, cfg.timers.now().Election)
	defer cancel()
	var heard []raft.Server
	for _, v := range h.members.voters() {
		if h.members.hears(v.ID) { // asking a dead voter would use up the others' time
			heard = append(heard, v)
		} else if v.ID != h.leadership.self.id {
			errs = errors.Join(errs, fmt.Errorf("%w: %s does not answer", ErrNoTransferTarget, v.ID))
		}
	}
	last := map[raft.ServerID]uint64{}
	for r := range h.peers.askAll(ctx, heard, askState) {
		if r.err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s: %w", r.server.ID, r.err))
			continue
		}
		if len(candidates) == 0 { // the grown timeout is only for the first answer
			defer time.AfterFunc(cfg.Timing.Election, cancel).Stop()
		}
		last[r.server.ID] = r.Last
		candidates = append(candidates, r.server)
	}
	slices.SortFunc(candidates, func(a, b raft.Server) int { return cmp.Compare(last[b.ID], last[a.ID]) })
	return candidates, errs
}

// to hands over to one voter. It returns once this server has stepped down. On error this server leads on, unless it
// has lost leadership otherwise.
func (h *handover) to(ctx context.Context, target raft.Server) error {
	ctx, cancel := h.life.bounded(ctx)
	defer cancel()
	release := h.proposer.hold() // new proposals wait, and then find the new leader
	defer release()
	if err := h.catchUp(ctx, target); err != nil {
		return fmt.Errorf("%s has not caught up: %w", target.ID, err)
	}
	changed := h.leadership.changed.wait()
	if err := h.call(target); err != nil {
		return err
	}
	return h.deposed(ctx, target, changed)
}

// alone makes this server stand for election at once if it is the only voter: there is no leader to wait for.
func (h *handover) alone() {
	if v := h.members.voters(); len(v) == 1 && v[0].ID == h.leadership.self.id {
		h.stand()
	}
}

// stand makes this server stand for election at once.
func (h *handover) stand() { h.trans.in.inject(h.request()) }

// call tells the target to stand for election, without asking first whether anybody would vote for it.
func (h *handover) call(target raft.Server) error {
	if err := h.trans.TimeoutNow(target.ID, target.Address, h.request(), &raft.TimeoutNowResponse{}); err != nil {
		return fmt.Errorf("%s was not told to take over: %w", target.ID, err)
	}
	return nil
}

func (h *handover) request() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(h.leadership.self.id),
		Addr:            []byte(h.leadership.cfg.Address),
	}}
}

// deposed waits until this server no longer leads. changed is from before the target was called.
func (h *handover) deposed(ctx context.Context, target raft.Server, changed <-chan struct{}) error {
	elected := time.NewTimer(2 * h.leadership.cfg.timers.now().Election)
	defer elected.Stop()
	for h.leadership.leads() {
		select {
		case <-changed:
			changed = h.leadership.changed.wait()
		case <-elected.C:
			return fmt.Errorf("%s did not win the election in time", target.ID)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// catchUp waits until the target has every entry of this server.
func (h *handover) catchUp(ctx context.Context, target raft.Server) error {
	for {
		a, err := h.peers.ask(ctx, string(target.Address), askState)
		if err == nil && a.ID == string(target.ID) && a.Last >= h.raft.LastIndex() {
			return nil
		}
		if !sleep.OrWake(ctx, h.leadership.cfg.Timing.Commit, h.leadership.changed.wait()) {
			return errors.Join(context.Cause(ctx), err)
		}
		if !h.leadership.leads() {
			return h.leadership.notLeader()
		}
	}
}
