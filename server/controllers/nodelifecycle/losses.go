package nodelifecycle

import (
	"context"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

const (
	// askTimeout bounds one round of questions to the witnesses.
	askTimeout = time.Second
	// The delay between checks for the witnesses' answers grows with the age of the loss, within these bounds.
	minCheckDelay = 100 * time.Millisecond
	maxCheckDelay = 2 * time.Second
)

// losses tracks since when each lost node has been unable to get a permit for its fenced pods. It relies only on this
// process's clock, so a new leader starts counting again. Only the control loop's goroutine may use it.
type losses struct {
	term    context.Context
	confirm fence.Confirm
	byNode  map[string]*loss
}

// loss is one uninterrupted period during which a node is lost.
type loss struct {
	noticed   time.Time
	revision  string    // of the Node when the loss was noticed
	confirmed time.Time // zero while the witnesses may vouch for the node
	reported  bool      // an Event says that the witnesses are missing

	asking, answered atomic.Bool
}

func (l *losses) forget() { l.byNode = map[string]*loss{} }

// observe must see every state of a node, so that a node that came back briefly is counted from its second loss.
func (l *losses) observe(node *corev1.Node) {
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

	witnesses, hasWitnesses := fence.WitnessesOf(node)
	switch {
	case !s.confirmed.IsZero():
	case s.answered.Load() && seededbugs.On(seededbugs.CountFromLoss):
		s.confirmed = s.noticed
	case !hasWitnesses || s.answered.Load():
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

// nextCheck returns when to check for the witnesses' answers again.
func (s *loss) nextCheck(now time.Time) time.Time {
	delay := min(minCheckDelay+now.Sub(s.noticed)/10, maxCheckDelay)
	return now.Add(delay)
}
