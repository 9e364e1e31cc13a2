package sleepwake

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodesupport"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	nodeTimeout   = 2 * time.Second
	maxConcurrent = 16
	// nodeDelay spaces the rounds in a large cluster.
	nodeDelay = 5 * time.Millisecond
)

// AskNode returns the activity of each target on a node, in the same order.
type AskNode func(ctx context.Context, node *corev1.Node, targets []appsleep.Target) ([]appsleep.Activity, error)

// survey asks all ready nodes about the Services and pods of the apps that are due. One round at a time runs in the background, and covers
// all the questions that came before it.
type survey struct {
	ctx context.Context
	ask AskNode

	mu        sync.Mutex // guards what follows, and the answers of the questions
	questions map[fsm.Key]*question
	isAsking  bool
}

type question struct {
	targets []appsleep.Target
	answer  *answer
}

// answer is the result of one round. It is immutable.
type answer struct {
	// activity is merged over the nodes. It is empty if there is no ready node, which then counts as busy.
	activity   map[appsleep.Target]appsleep.Activity
	silentNode string
	// nodes are those that were asked.
	nodes sets.Set[types.UID]
}

// covers reports whether all nodes that are ready now were asked. One that has joined or come back since may have clients.
func (a *answer) covers(v fsm.View) bool {
	return !slices.ContainsFunc(readyNodes(v), func(node *corev1.Node) bool { return !a.nodes.Has(node.UID) })
}

func newSurvey(ctx context.Context, ask AskNode) *survey {
	return &survey{ctx: ctx, ask: ask, questions: map[fsm.Key]*question{}}
}

// take returns the answer to the app's question and forgets the question, or returns nil. The caller must keep calling until it
// has the answer, or else call forget.
func (s *survey) take(v fsm.View, app fsm.Key, targets []appsleep.Target) *answer {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.questions[app]
	lacksNode := q != nil && q.answer != nil && !q.answer.covers(v)
	if q == nil || lacksNode || !slices.Equal(q.targets, targets) {
		q = &question{targets: targets}
		s.questions[app] = q
	}
	if q.answer != nil {
		delete(s.questions, app)
		return q.answer
	}
	if !s.isAsking {
		s.isAsking = true
		go s.round(readyNodes(v))
	}
	return nil
}

func (s *survey) forget(app fsm.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.questions, app)
}

func readyNodes(v fsm.View) (nodes []*corev1.Node) {
	for o := range v.List("nodes", "") {
		if node := o.Value.(*corev1.Node); podrules.NodeReady(node) && nodesupport.HasAgent(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (s *survey) round(nodes []*corev1.Node) {
	questions, targets := s.openQuestions()
	result := s.askAll(nodes, targets)
	s.mu.Lock()
	for _, q := range questions {
		q.answer = result
	}
	s.mu.Unlock()
	sleep.For(s.ctx, time.Duration(len(nodes))*nodeDelay)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isAsking = false
}

func (s *survey) openQuestions() (questions []*question, targets []appsleep.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	distinct := sets.New[appsleep.Target]()
	for _, q := range s.questions {
		if q.answer == nil {
			questions = append(questions, q)
			distinct.Insert(q.targets...)
		}
	}
	return questions, distinct.UnsortedList()
}

func (s *survey) askAll(nodes []*corev1.Node, targets []appsleep.Target) *answer {
	result := &answer{activity: map[appsleep.Target]appsleep.Activity{}, nodes: sets.New[types.UID]()}
	var mu sync.Mutex // guards result
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for _, node := range nodes {
		result.nodes.Insert(node.UID)
		for some := range slices.Chunk(targets, appsleep.MaxTargets) {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(s.ctx, nodeTimeout)
				defer cancel()
				activity, err := s.ask(ctx, node, some)
				mu.Lock()
				defer mu.Unlock()
				if err != nil || len(activity) != len(some) {
					result.silentNode = max(result.silentNode, node.Name) // the same node each time, so the status stays as it is
				} else {
					result.add(some, activity)
				}
				return nil
			})
		}
	}
	_ = group.Wait() // a failure is recorded in silentNode
	return result
}

func (a *answer) add(targets []appsleep.Target, activity []appsleep.Activity) {
	for i, target := range targets {
		own := activity[i]
		own.Open = min(max(own.Open, 0), math.MaxInt32) // a node must not be able to cancel out the counts of the others
		own.Idle = max(own.Idle, 0)
		if others, ok := a.activity[target]; ok {
			own = own.Merge(others)
		}
		a.activity[target] = own
	}
}
