package nodelifecycle

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/controllers"
)

// supportInterval is how often the leader asks the servers for their version. A rollback restarts the leader last, so the
// leader notices the first older server.
const supportInterval = time.Second

// Support says whether the servers know fence.Version.
type Support int

// The values of Support.
const (
	Undecided   Support = iota // a server does not answer, and the others know the version
	AllKnow                    // every server answers and knows the version
	OlderServer                // a server does not know the version
)

// Agreement tells the agents through fence.AgreedAnnotation whether all servers know the rules. It serves for one term.
type Agreement struct {
	mu      sync.Mutex
	support Support
	changed chan struct{}
}

// NewAgreement returns an Agreement that is undecided.
func NewAgreement() *Agreement { return &Agreement{changed: make(chan struct{})} }

// Run asks the servers until ctx ends. A server that stops answering changes nothing.
func (a *Agreement) Run(ctx context.Context, ask func(context.Context) Support) {
	for ctx.Err() == nil {
		support := ask(ctx)
		a.mu.Lock()
		if support != Undecided && support != a.support {
			close(a.changed)
			a.support = support
			a.changed = make(chan struct{})
		}
		a.mu.Unlock()
		sleep.For(ctx, supportInterval)
	}
}

// Controller returns the loop that writes the annotation.
func (a *Agreement) Controller() controllers.Controller {
	return controllers.Controller{
		Name:    "fencing-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"nodes": controllers.Self},
		Wake: func() <-chan struct{} {
			a.mu.Lock()
			defer a.mu.Unlock()
			return a.changed
		},
		Plan: a.plan,
	}
}

func (a *Agreement) plan(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	node := stored.Value.(*corev1.Node)
	a.mu.Lock()
	support := a.support
	a.mu.Unlock()

	agreed := fence.Agreed(node)
	switch {
	case agreed && support == OlderServer:
		node = node.DeepCopy()
		delete(node.Annotations, fence.AgreedAnnotation)
		p.Update("nodes", node)
	case agreed || node.Annotations[fence.Annotation] != fence.Version:
		// The node is annotated already, or its agent uses another version.
	case support == AllKnow || (support == Undecided && anyNode(v, fence.Agreed)): // an earlier leader may have heard from all servers
		node = node.DeepCopy()
		metav1.SetMetaDataAnnotation(&node.ObjectMeta, fence.AgreedAnnotation, fence.Version)
		p.Update("nodes", node)
	}
	return p
}
