package fence

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// interval is the pause between two renewals; several may fail before a pod dies.
	interval = 2 * time.Second
	// renewTimeout bounds the call of a shim.
	renewTimeout = 3 * time.Second
	// retry is the pause after the servers have refused.
	retry = 200 * time.Millisecond
)

// Config holds the inputs of a Fence.
type Config struct {
	// Name is the node's.
	Name string
	// Node reads this agent's Node from the API, as it is: an answer from a cache would be worth nothing.
	Node func(context.Context) (*corev1.Node, error)
	// UpdateNode writes the Node if its resource version is current.
	UpdateNode func(context.Context, *corev1.Node) error
	// Pod reads a pod from the API in the same way as Node.
	Pod func(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	// Pods returns this node's pods, Nodes all Nodes, and Cached its own Node or nil. They come from caches, which are complete
	// once all of Synced are closed.
	Pods   func() []*corev1.Pod
	Nodes  func() []*corev1.Node
	Cached func(name string) *corev1.Node
	Synced []<-chan struct{}
	// Confirm asks a witness.
	Confirm fence.Confirm
	// Renew moves the time at which a pod dies; zero takes it away. A pod that does not run needs none.
	Renew func(ctx context.Context, uid types.UID, until time.Duration) error
	// Now is the time since the machine was started, sleep included.
	Now func() time.Duration
}

// Fence asks for this node's pods whether they may run.
type Fence struct {
	cfg    Config
	log    *slog.Logger
	permit *permit

	renewing sync.Mutex    // held while the shims get their deadlines
	extended time.Duration // no pod dies before; guarded by renewing
	// free are the pods that are known to have no time at which they die; guarded by renewing.
	free map[types.UID]bool

	running atomic.Bool // the caches are complete
}

// New returns a Fence that has not asked yet.
func New(cfg Config, log *slog.Logger) *Fence {
	f := &Fence{cfg: cfg, log: log}
	f.permit = &permit{cfg: cfg, log: log, synced: f.running.Load, asking: make(chan struct{}, 1), renewed: make(chan struct{}, 1)}
	return f
}

// fenced reports whether the pod needs a permit. Until all servers know the annotation of unfenced pods, a leader may
// take any exclusive pod for dead.
func (f *Fence) fenced(pod *corev1.Pod) bool {
	return fence.Fenced(pod) || fence.Exclusive(pod) && !fence.Agreed(f.cfg.Cached(f.cfg.Name))
}

// Await waits until the pod may run, and returns until when: a time since the machine was started, or zero for a pod that
// needs no permission.
func (f *Fence) Await(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	for f.fenced(pod) {
		asked, err := f.permit.askServers(ctx, interval)
		if err == nil {
			err = f.check(ctx, pod)
		}
		if err == nil {
			return asked + fence.Term(pod), nil
		}
		if !sleep.For(ctx, retry) {
			return 0, errors.Join(ctx.Err(), err)
		}
	}
	return 0, nil
}

// check fails if the pod was deleted while the node was lost, which the agent may not have heard yet. It comes after the
// question about the node, so it sees every deletion that came before the yes.
func (f *Fence) check(ctx context.Context, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	now, err := f.cfg.Pod(ctx, pod.Namespace, pod.Name)
	if err == nil && (now.UID != pod.UID || now.DeletionTimestamp != nil) {
		err = errors.New("the pod is being deleted, or another pod has its name")
	}
	return err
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
		case <-time.After(interval + retry):
		case <-ctx.Done():
		}
	}
}

// whileFencing calls ask in every period in which the node has a fenced pod, until ctx ends.
func (f *Fence) whileFencing(ctx context.Context, period time.Duration, ask func()) {
	tick := time.NewTicker(period)
	defer tick.Stop()
	for ctx.Err() == nil {
		if slices.ContainsFunc(f.cfg.Pods(), f.fenced) {
			ask()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// renew gives each pod's shim the deadline that follows from the latest permit.
func (f *Fence) renew(ctx context.Context) {
	f.renewing.Lock()
	defer f.renewing.Unlock()
	began, permitted := f.permit.latest()
	until := map[*corev1.Pod]time.Duration{}
	free := map[types.UID]bool{}
	for _, pod := range f.cfg.Pods() {
		switch at := max(began+fence.Term(pod), f.extended); {
		case f.fenced(pod):
			if permitted && at > f.cfg.Now() {
				until[pod] = at
			}
		case f.free[pod.UID] && !fence.Exclusive(pod): // the shim of an exclusive pod may still start with a deadline
			free[pod.UID] = true
		default: // perhaps its StatefulSet has left it alone, now or while no agent was there
			until[pod] = 0
		}
	}
	for _, pod := range f.tell(ctx, until) {
		free[pod.UID] = until[pod] == 0
	}
	f.free = free
}

// Extend lets the pods run through a restart of the agent. The caller has written fence.RestartAnnotation with this
// downtime, after began.
func (f *Fence) Extend(ctx context.Context, began, downtime time.Duration) {
	f.renewing.Lock()
	defer f.renewing.Unlock()
	f.extended = began + downtime
	until := map[*corev1.Pod]time.Duration{}
	for _, pod := range f.cfg.Pods() {
		if f.fenced(pod) {
			until[pod] = began + max(downtime, fence.Term(pod))
		}
	}
	f.tell(ctx, until)
}

// tell calls all shims concurrently, so a hanging shim delays no other. It returns the pods whose shims got their deadline.
func (f *Fence) tell(ctx context.Context, until map[*corev1.Pod]time.Duration) []*corev1.Pod {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	var known []*corev1.Pod
	var mu sync.Mutex // guards known
	var shims sync.WaitGroup
	for pod, at := range until {
		shims.Go(func() {
			if err := f.cfg.Renew(ctx, pod.UID, at); err != nil {
				f.log.Warn("a pod was not told until when it may run", "pod", pod.Namespace+"/"+pod.Name, "error", err)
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
