package consensus

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/sleep"
)

// transfer hands leadership to the named server, or to the voter with the newest log if name is empty.
func (h *handover) transfer(ctx context.Context, name string) error {
	if !h.leadership.leads() {
		return h.leadership.notLeader()
	}
	var err error
	if name == "" {
		err = h.transferToAny(ctx)
	} else {
		err = h.transferToNamed(ctx, name)
	}
	switch {
	case !h.leadership.leads(): // this server has stepped down, so the transfer worked, whatever err says
		// This wait may time out, in which case the transfer still counts as successful.
		h.awaitKnownLeader(ctx)
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%w: no other voter is reachable", ErrNoTransferTarget)
}

func (h *handover) transferToNamed(ctx context.Context, name string) error {
	s, err := h.members.find(name)
	switch {
	case err != nil:
		return err
	case s.ID == h.leadership.self.id:
		return fmt.Errorf("%w: %s is already the leader", ErrNoTransferTarget, name)
	case s.Suffrage != raft.Voter:
		return fmt.Errorf("%w: %s is not a voter yet", ErrNoTransferTarget, name)
	case !h.members.inContact(s.ID):
		return fmt.Errorf("%w: %s does not answer", ErrNoTransferTarget, name)
	}
	if err := h.transferTo(ctx, s); err != nil {
		return fmt.Errorf("%w: %w", ErrNoTransferTarget, err)
	}
	return nil
}

// awaitKnownLeader waits until this server knows the new leader, but at most for one election timeout.
func (h *handover) awaitKnownLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, h.leadership.cfg.timers.current().Election)
	defer cancel()
	for {
		changed := h.leadership.changed.wait()
		if _, address, _ := h.leadership.leader(); address != "" {
			return
		}
		if !sleep.OrWake(ctx, retryDelay, changed) {
			return
		}
	}
}
