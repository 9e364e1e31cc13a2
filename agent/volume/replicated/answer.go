package replicated

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/sleep"
)

var errForbidden = errors.New("the volume's VolumeCopies object does not allow this operation")

// These messages describe conflicts that only an administrator can resolve.
const (
	splitBrainText = "split brain: each copy has writes that the other lacks; choose the copy to keep with holt volume promote --accept-loss"
	newerPeerText  = "DRBD considers the other copy newer, but the volume's record does not; to keep the other copy, run holt volume promote --accept-loss --node "
)

// answer replies to a question from DRBD. It does not take the volume's turn, because a Promote command holds the turn while
// it waits for this reply. If the agent stops first, the question stays open for the next agent.
// call.Answer ignores a failed write, because a handler that has exited needs no reply.
func (v *volume) answer(ctx context.Context, call drbd.Call) {
	defer raise(v.wake)
	defer v.locked(func() { v.calls-- })
	if call.Question == drbd.SplitBrain {
		v.locked(func() { v.conflict = splitBrainText })
		call.Answer(false)
		return
	}

	warned := false
	for {
		err := v.commit(ctx, call.Question)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			v.log.Info("approved a request from DRBD", "question", call.Question)
			call.Answer(true)
			return
		}

		// A frozen primary asks only once, so a no would leave it frozen for good. Keep trying to commit instead. If the
		// status cannot be read, assume that the device is frozen.
		s, lookErr := v.look(nil)
		mayBeFrozen := lookErr != nil || s.kernel.Frozen
		if call.Question != drbd.FencePeer || !mayBeFrozen {
			v.log.Info("denied a request from DRBD", "question", call.Question, "error", err)
			call.Answer(false)
			return
		}
		if !warned {
			warned = true
			v.log.Warn("a replicated volume has lost contact with its other copy and stays frozen", "error", err)
		}
		if !sleep.For(ctx, 2*minRetryDelay) {
			return
		}
	}
}

// commit makes the change to the record that must be stored before DRBD gets a yes. If it returns an error, DRBD must not
// get a yes. It starts over after a conflict, until requestTimeout has passed.
func (v *volume) commit(ctx context.Context, question drbd.Question) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		record, err := v.m.cfg.API.Get(ctx, v.name)
		if err != nil {
			return err
		}
		node := v.m.cfg.Node
		if record.Spec.Mirror == nil || record.Spec.On(node) == nil || record.Spec.PeerOf(node) == nil {
			return errForbidden
		}
		s, err := v.look(record)
		if err != nil {
			return err
		}
		if question == drbd.FencePeer && s.kernel.Linked() {
			return errors.New("the other copy has reconnected")
		}
		next, yes := s.answer(question)
		if !yes {
			if question == drbd.BeforeResyncTarget && !s.linkChanged {
				v.locked(func() { v.conflict = newerPeerText + s.spec.PeerOf(s.node).Node })
			}
			return errForbidden
		}
		record.Spec = next
		err = v.m.cfg.API.Update(ctx, record)
		if apierrors.IsConflict(err) {
			continue
		}
		if err != nil {
			return err
		}
		if question == drbd.BeforeResyncTarget {
			// It is safe to set Met this early, because the disk does not become UpToDate until the resync has finished.
			return v.updateNote(func(n *note) { n.Met = true })
		}
		return nil
	}
}
