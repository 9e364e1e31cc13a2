package replicated

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/internal/sleep"
)

var errRefused = errors.New("the record forbids it")

// These are the conflicts that only a person can decide.
const (
	splitBrainText = "split brain: each copy has writes that the other lacks; keep one copy with holt volume promote --accept-loss"
	newerPeerText  = "DRBD finds the other copy newer, although the record does not; keep that one with holt volume promote --accept-loss --node "
)

// answer takes no turn, because a Promote waits for it. A frozen primary never gets a no, which would freeze it for good.
// When the agent ends, the question stays for the next agent.
func (v *volume) answer(ctx context.Context, call drbd.Call) {
	defer raise(v.wake)
	defer v.locked(func() { v.calls-- })
	if call.Question == drbd.SplitBrain {
		v.locked(func() { v.conflict = splitBrainText })
		call.Answer(false)
		return
	}
	for told := false; ; told = true {
		err := v.commit(ctx, call.Question)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			v.log.Info("DRBD got a yes", "question", call.Question)
			call.Answer(true)
			return
		}
		if s, lookErr := v.look(nil); call.Question != drbd.FencePeer || lookErr == nil && !s.kernel.Frozen {
			v.log.Info("DRBD got a no", "question", call.Question, "error", err)
			call.Answer(false)
			return
		}
		if !told {
			v.log.Warn("a replicated volume has lost its other copy, and stays frozen", "error", err)
		}
		if !sleep.For(ctx, 2*retry) {
			return
		}
	}
}

// commit writes what a yes needs.
func (v *volume) commit(ctx context.Context, question drbd.Question) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		record, err := v.m.cfg.API.Get(ctx, v.name)
		if err != nil {
			return err
		}
		if node := v.m.cfg.Node; record.Spec.Mirror == nil || record.Spec.On(node) == nil || record.Spec.PeerOf(node) == nil {
			return errRefused
		}
		s, err := v.look(record)
		if err != nil {
			return err
		}
		if question == drbd.FencePeer && s.kernel.Linked() {
			return errors.New("the other copy is back")
		}
		next, yes := s.answer(question)
		if !yes {
			if question == drbd.BeforeResyncTarget && !s.relink {
				v.locked(func() { v.conflict = newerPeerText + s.spec.PeerOf(s.node).Node })
			}
			return errRefused
		}
		record.Spec = next
		err = v.m.cfg.API.Update(ctx, record)
		if apierrors.IsConflict(err) {
			continue
		}
		if err == nil && question == drbd.BeforeResyncTarget {
			err = v.remember(func(n *note) { n.Met = true }) // the disk is not UpToDate before the resync has ended
		}
		return err
	}
}
