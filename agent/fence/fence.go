package fence

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/fence"
)

const (
	// interval is the pause between two renewals; several may fail before a pod dies.
	interval = 2 * time.Second
	// askTimeout is enough to find another server when one is silent.
	askTimeout = 4 * time.Second
	// renewTimeout bounds the call of a shim.
	renewTimeout = time.Second
	// retry is the pause after the servers have refused.
	retry = 200 * time.Millisecond
)

// Config says what a Fence works with.
type Config struct {
	// Node reads this agent's Node from the API, as it is: an answer from a cache would be worth nothing.
	Node func(context.Context) (*corev1.Node, error)
	// Pod reads a pod from the API in the same way.
	Pod func(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	// Pods are those of this node, all of them once Synced is closed.
	Pods   func() []*corev1.Pod
	Synced <-chan struct{}
	// Renew moves the time at which a pod dies; zero takes it away. A pod that does not run needs none.
	Renew func(ctx context.Context, uid types.UID, until time.Duration) error
	// Now is the time since the machine was started, sleep included.
	Now func() time.Duration
}

// Fence asks for this node's pods whether they may run.
type Fence struct {
	cfg Config
	log *slog.Logger

	mu    sync.Mutex    // held while the servers are asked
	asked time.Duration // when the last question was begun that was answered with yes; guarded by mu
	told  bool          // that the servers do not answer; guarded by mu

	renewing sync.Mutex    // held while the shims are told
	extended time.Duration // no pod dies before; guarded by renewing

	// free are the pods that are known to have no time at which they die. It belongs to Run.
	free map[types.UID]bool
}

// New returns a Fence that has not asked yet.
func New(cfg Config, log *slog.Logger) *Fence { return &Fence{cfg: cfg, log: log} }

// errLost is the servers' no.
var errLost = errors.New("the cluster has given up this node; it is to report itself first")

// Await waits until the pod may run, and returns until when: a time since the machine was started, or zero for a pod that
// needs no permission.
func (f *Fence) Await(ctx context.Context, pod *corev1.Pod) (time.Duration, error) {
	if !fence.Exclusive(pod) {
		return 0, nil
	}
	for {
		asked, err := f.ask(ctx, interval)
		if err == nil {
			err = f.check(ctx, pod)
		}
		if err == nil {
			return asked + fence.Term(pod), nil
		}
		pause := time.NewTimer(retry)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return 0, errors.Join(ctx.Err(), err)
		}
	}
}

// check fails if the pod was replaced while the node was lost, which the agent may not have heard yet. It comes after the
// question about the node: a yes that is younger than the replacement is followed by a look that sees it.
func (f *Fence) check(ctx context.Context, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	now, err := f.cfg.Pod(ctx, pod.Namespace, pod.Name)
	if err == nil && now.UID != pod.UID {
		err = errors.New("another pod has its name")
	}
	return err
}

// Run renews what the node's pods were permitted, until ctx ends. They go on for as long as that was.
func (f *Fence) Run(ctx context.Context) {
	select {
	case <-f.cfg.Synced:
	case <-ctx.Done():
		return
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		f.renew(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// renew asks for all pods at once, and tells each one's shim.
func (f *Fence) renew(ctx context.Context) {
	f.renewing.Lock()
	defer f.renewing.Unlock()
	var exclusive bool
	until, free := map[*corev1.Pod]time.Duration{}, map[types.UID]bool{}
	for _, pod := range f.cfg.Pods() {
		switch {
		case fence.Exclusive(pod):
			until[pod], exclusive = fence.Term(pod), true
		case f.free[pod.UID]:
			free[pod.UID] = true
		default: // perhaps its StatefulSet has left it alone, now or while no agent was there
			until[pod] = 0
		}
	}
	f.free = free
	if exclusive {
		asked, err := f.ask(ctx, 0)
		for pod, term := range until {
			if term > 0 && err == nil {
				until[pod] = max(asked+term, f.extended)
			} else if term > 0 {
				delete(until, pod)
			}
		}
	}
	for _, pod := range f.tell(ctx, until) {
		free[pod.UID] = until[pod] == 0
	}
}

// Extend lets the pods run through a restart of the agent. The caller has written fence.RestartAnnotation with this
// downtime, after began.
func (f *Fence) Extend(ctx context.Context, began, downtime time.Duration) {
	f.renewing.Lock()
	defer f.renewing.Unlock()
	f.extended = began + downtime
	until := map[*corev1.Pod]time.Duration{}
	for _, pod := range f.cfg.Pods() {
		if fence.Exclusive(pod) {
			until[pod] = began + max(downtime, fence.Term(pod))
		}
	}
	f.tell(ctx, until)
}

// tell calls all shims at once, so that one that hangs keeps nobody waiting, and returns the pods that know.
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

// ask returns when a question was begun that the servers have answered with yes: a new one, unless the last is younger
// than fresh.
func (f *Fence) ask(ctx context.Context, fresh time.Duration) (time.Duration, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.cfg.Now()
	if f.asked > 0 && now-f.asked < fresh {
		return f.asked, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	node, err := f.cfg.Node(ctx)
	if err == nil && fence.Lost(node) {
		err = errLost
	}
	if err != nil && !f.told {
		f.log.Warn("pods that must not run twice end unless a server says soon that they may go on", "error", err)
	}
	f.told = err != nil
	if err != nil {
		return 0, err
	}
	f.asked = now
	return now, nil
}
