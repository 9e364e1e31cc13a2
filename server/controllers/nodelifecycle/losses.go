package nodelifecycle

import (
	"context"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

const (
	// askTimeout bounds one round of questions to the witnesses.
	askTimeout = time.Second
	// The pause before the next look at the witnesses grows with the age of the loss, from the first to the second.
	minPause = 100 * time.Millisecond
	maxPause = 2 * time.Second
)

// losses knows since when lost nodes get no permit for their fenced pods. It goes by this process's clock alone, so a new
// leader counts anew. The control loop's goroutine uses it.
type losses struct {
	term    context.Context
	confirm fence.Confirm
	byNode  map[string]*loss
}

// loss is one unbroken time in which a node is lost.
type loss struct {
	noticed   time.Time
	revision  string    // of the Node when the loss was noticed
	confirmed time.Time // zero while the witnesses may vouch for the node
	reported  bool      // an Event says that the witnesses are missing

	asking, answered atomic.Bool
}

func (l *losses) forget() { l.byNode = map[string]*loss{} }

// hear takes every state of a node, so a node that was back for a moment counts from its second loss.
func (l *losses) hear(node *corev1.Node) {
	if !fence.Lost(node) {
		delete(l.byNode, node.Name)
	}
}

// of returns the loss of a lost node. It asks the witnesses in the background until they have confirmed the loss.
func (l *losses) of(node *corev1.Node, now time.Time) *loss {
	s := l.byNode[node.Name]
	if s == nil {
		s = &loss{noticed: now, revision: node.ResourceVersion}
		l.byNode[node.Name] = s
	}
	switch witnesses, has := fence.WitnessesOf(node); {
	case !s.confirmed.IsZero():
	case s.answered.Load() && seededbugs.On(seededbugs.CountFromLoss):
		s.confirmed = s.noticed
	case !has || s.answered.Load():
		s.confirmed = now
	case s.asking.CompareAndSwap(false, true):
		go func() {
			defer s.asking.Store(false)
			ctx, cancel := context.WithTimeout(l.term, askTimeout)
			defer cancel()
			if witnesses.ConfirmLoss(ctx, l.confirm, node.Name, s.revision) {
				s.answered.Store(true)
			}
		}()
	}
	return s
}

// nextLook is when to look for the witnesses' answers again.
func (s *loss) nextLook(now time.Time) time.Time {
	return now.Add(min(minPause+now.Sub(s.noticed)/10, maxPause))
}
