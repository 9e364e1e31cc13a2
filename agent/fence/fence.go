package fence

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// interval is the time between two renewals. Several can fail in a row before a pod is killed.
	interval = 2 * time.Second
	// renewTimeout bounds the call of a shim.
	renewTimeout = 3 * time.Second
	// retryDelay is the delay after a failed request to the servers.
	retryDelay = 200 * time.Millisecond
)

// Config holds the inputs of a Fence.
type Config struct {
	// Name is the node's name.
	Name string
	// Node reads this agent's Node from a server. It must not use a cache, because a stale answer proves nothing.
	Node func(context.Context) (*corev1.Node, error)
	// UpdateNode writes the Node if its resource version is current.
	UpdateNode func(context.Context, *corev1.Node) error
	// Pod reads a pod from the API in the same way as Node.
	Pod func(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	// Pods returns this node's pods, and Nodes all Nodes. They come from caches, which are complete once all of Synced are
	// closed.
	Pods   func() []*corev1.Pod
	Nodes  func() []*corev1.Node
	Synced []<-chan struct{}
	// Confirm asks a witness.
	Confirm fence.Confirm
	// Renew sets the deadline at which a pod is killed, and zero removes it. A pod that is not running needs no deadline.
	Renew func(ctx context.Context, uid types.UID, until time.Duration) error
	// Now is the time since the machine was started, sleep included.
	Now func() time.Duration
}

// Fence gets permission for this node's fenced pods to run, and passes the resulting deadlines to their shims.
type Fence struct {
	cfg    Config
	log    *slog.Logger
	permit *permit

	renewing sync.Mutex    // held while the shims get their deadlines
	extended time.Duration // no deadline is earlier than this; guarded by renewing
	// free holds the pods that are known to have no deadline; guarded by renewing.
	free map[types.UID]bool

	running   atomic.Bool // the caches are complete
	announced atomic.Bool // this process has begun to announce its restart

	// unfenced has the resource versions of the exclusive pods that are not fenced. Only PodsChanged uses it.
	unfenced map[types.UID]string
	// unfencedChanged holds a value after one of those pods has changed.
	unfencedChanged chan struct{}
}

// New returns a Fence that has not asked yet.
func New(cfg Config, log *slog.Logger) *Fence {
	f := &Fence{cfg: cfg, log: log, unfencedChanged: make(chan struct{}, 1)}
	f.permit = &permit{cfg: cfg, log: log, synced: f.running.Load, asking: make(chan struct{}, 1), renewed: make(chan struct{}, 1)}
	return f
}

// Await waits until the pod may run, and returns its deadline as a time since boot. It returns zero for a pod that needs no
// permit. It retries after every failure, so it returns an error only when ctx is canceled.
func (f *Fence) Await(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	for fence.Fenced(pod) {
		asked, err := f.permit.askServers(ctx, interval)
		if err == nil {
			err = f.check(ctx, pod)
		}
		if err == nil {
			return asked + fence.Term(pod), nil
		}
		if !sleep.For(ctx, retryDelay) {
			return 0, errors.Join(ctx.Err(), err)
		}
	}
	return 0, nil
}

// check fails if the pod was deleted while the node was lost, which the agent's cache may not show yet. It must run after
// the servers have confirmed the node, so that it sees every deletion from before that confirmation.
func (f *Fence) check(ctx context.Context, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	current, err := f.cfg.Pod(ctx, pod.Namespace, pod.Name)
	if err != nil {
		return err
	}
	if current.UID != pod.UID || current.DeletionTimestamp != nil {
		return errors.New("the pod is being deleted, or was replaced by another pod with the same name")
	}
	return nil
}

// Run extends the deadlines of the node's pods until ctx ends. The pods then run until their last deadline. Servers, witnesses
// and shims each have a goroutine, so a silent one delays no other.
func (f *Fence) Run(ctx context.Context) {
	if !client.AwaitAll(ctx, f.cfg.Synced...) {
		return
	}
	f.running.Store(true)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		f.whileFencing(ctx, interval, func() { _, _ = f.permit.askServers(ctx, 0) }) // it logs its error
	})
	wg.Go(func() { f.whileFencing(ctx, interval/2, func() { f.permit.askWitnesses(ctx) }) })
	for ctx.Err() == nil {
		f.renew(ctx)
		select {
		case <-f.permit.renewed:
		case <-f.unfencedChanged:
		case <-time.After(interval + retryDelay):
		case <-ctx.Done():
		}
	}
}

// PodsChanged removes the deadline of a pod as soon as the leader has stopped fencing it. That happens just after the pod has been
// scheduled, when it may already have started. Calls must not overlap.
func (f *Fence) PodsChanged() {
	unfenced := map[types.UID]string{}
	for _, pod := range f.cfg.Pods() {
		if fence.Exclusive(pod) && !fence.Fenced(pod) {
			unfenced[pod.UID] = pod.ResourceVersion
		}
	}
	if !maps.Equal(unfenced, f.unfenced) {
		select {
		case f.unfencedChanged <- struct{}{}:
		default:
		}
	}
	f.unfenced = unfenced
}

// whileFencing calls ask in every period in which the node has a fenced pod, until ctx ends.
func (f *Fence) whileFencing(ctx context.Context, period time.Duration, ask func()) {
	for ctx.Err() == nil {
		// The next beat is chosen first, so that a slow answer does not lengthen the period.
		next := sleep.NextBeat(time.Now(), period)
		if slices.ContainsFunc(f.cfg.Pods(), fence.Fenced) {
			ask()
		}
		sleep.For(ctx, time.Until(next))
	}
}

// renew gives each pod's shim the deadline that follows from the latest permit. It reports whether all fenced pods got theirs.
func (f *Fence) renew(ctx context.Context) bool {
	f.renewing.Lock()
	defer f.renewing.Unlock()
	began, permitted := f.permit.latest()
	until := map[*corev1.Pod]time.Duration{}
	free := map[types.UID]bool{}
	outstanding := 0
	for _, pod := range f.cfg.Pods() {
		deadline := max(began+fence.Term(pod), f.extended)
		switch {
		case fence.Fenced(pod):
			outstanding++
			if permitted && deadline > f.cfg.Now() {
				until[pod] = deadline
			}
		case f.free[pod.UID] && !fence.Exclusive(pod): // the shim of an exclusive pod may still start with a deadline
			free[pod.UID] = true
		default: // it may have stopped being fenced, just now or while no agent was running
			until[pod] = 0
		}
	}
	for _, pod := range f.sendDeadlines(ctx, until) {
		free[pod.UID] = until[pod] == 0
		if fence.Fenced(pod) {
			outstanding--
		}
	}
	f.free = free
	return outstanding == 0
}

// Extend lets the pods run through a restart of the agent. The caller has written fence.RestartAnnotation with this
// downtime, after began.
func (f *Fence) Extend(ctx context.Context, began, downtime time.Duration) {
	f.renewing.Lock()
	defer f.renewing.Unlock()
	f.extended = began + downtime
	until := map[*corev1.Pod]time.Duration{}
	for _, pod := range f.cfg.Pods() {
		if fence.Fenced(pod) {
			until[pod] = began + max(downtime, fence.Term(pod))
		}
	}
	f.sendDeadlines(ctx, until)
}

// sendDeadlines calls all shims concurrently, so a hanging shim delays no other. It returns the pods whose shims got their
// deadline.
func (f *Fence) sendDeadlines(ctx context.Context, until map[*corev1.Pod]time.Duration) []*corev1.Pod {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	var known []*corev1.Pod
	var mu sync.Mutex // guards known
	var shims sync.WaitGroup
	for pod, at := range until {
		shims.Go(func() {
			if err := f.cfg.Renew(ctx, pod.UID, at); err != nil {
				f.log.Warn("failed to send a pod's deadline to its shim", "pod", pod.Namespace+"/"+pod.Name, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			known = append(known, pod)
		})
	}
	shims.Wait()
	return known
}
