package agent

import (
	"context"
	"errors"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/eviction"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/agent/static"
	"github.com/holt-project/holt/agent/stats"
	"github.com/holt-project/holt/internal/linux/slowness"
)

// allocatable is what pods may take of the node's capacity: what is reserved, and what has to stay free, is taken off.
// Both settings were checked before.
func (c *Config) allocatable(capacity corev1.ResourceList) corev1.ResourceList {
	reserved, _ := node.ParseReserved(c.SystemReserved)
	thresholds, _ := c.Eviction.Thresholds()
	return node.Allocatable(capacity, reserved, eviction.Kept(thresholds, capacity))
}

// resources are the node's, before it has told the API of them.
func (c *Config) resources() (capacity, allocatable corev1.ResourceList, err error) {
	if capacity, err = node.Capacity(c.DataDir); err != nil {
		return nil, nil, err
	}
	allocatable = c.allocatable(capacity)
	if allocatable.Cpu().IsZero() || allocatable.Memory().IsZero() {
		err = errors.New("--system-reserved and --eviction-hard leave nothing of the node's processors or memory for pods")
	}
	return capacity, allocatable, err
}

// nodeHealth measures the node, keeps it from running out of anything, and ends its pods before the machine goes down.
type nodeHealth struct {
	meter    *stats.Meter
	eviction *eviction.Manager
	shutdown *shutdown.Manager
	proxy    *proxy.Proxy
	cpu      slowness.CPU
	slow     slowness.Condition
}

// newShutdown makes what asks for the agent's pods only once it runs.
func newShutdown(a *agent) *shutdown.Manager {
	return shutdown.New(a.Shutdown, shutdown.Parts{
		Pods: func() shutdown.Pods { return a.pods }, List: func() []*corev1.Pod { return a.desired.Pods() }, Changed: a.own.raise,
		Event: func(kind, reason, message string) { a.cluster.recordNode(kind, reason, message) },
	}, a.Log)
}

// lasting is ctx, but does not end while the pods are ended because the machine goes down.
func lasting(ctx context.Context, s *shutdown.Manager) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		<-s.Settled()
		cancel()
	})
	return longer, func() { stop(); cancel() }
}

// newNodeHealth needs the agent's pods.
func newNodeHealth(a *agent, s *shutdown.Manager) (*nodeHealth, error) {
	h := &nodeHealth{shutdown: s, proxy: a.proxy, meter: stats.New(stats.Config{
		Node: a.Name, Data: a.DataDir, Images: a.data("images"), Pods: a.cluster.pods.List,
		// Servers know static pods by their mirrors.
		Group:  func(pod *corev1.Pod) string { return oci.Group(a.CgroupRoot, static.Original(pod)) },
		Places: func(pod *corev1.Pod) stats.Places { return stats.Places(a.pods.Places(static.Original(pod))) },
	}, a.Log)}
	var err error
	h.eviction, err = eviction.New(a.Eviction, eviction.Parts{
		Meter: h.meter, Pods: a.pods, List: a.cluster.pods.List, Changed: a.own.raise, Event: a.cluster.recordNode,
		PruneImages: func(ctx context.Context) error {
			_, err := a.images.Prune(ctx)
			return err
		},
	}, a.Log)
	return h, err
}

// run works until ctx ends.
func (h *nodeHealth) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { h.meter.Run(ctx) })
	wg.Go(func() { h.cpu.Run(ctx) })
	wg.Go(func() { h.eviction.Run(ctx) })
	wg.Go(func() { h.shutdown.Run(ctx) })
	wg.Go(func() { h.shutdown.Follow(ctx) })
}

// admit returns why the node refuses the pod now, or empty strings.
func (h *nodeHealth) admit(pod *corev1.Pod) (reason, message string) {
	if reason, message = h.shutdown.Admit(pod); reason != "" {
		return reason, message
	}
	if reason, message = h.eviction.Admit(pod); reason != "" {
		return reason, message
	}
	return h.proxy.Admit(pod)
}

// status returns the conditions that the Node reports.
func (h *nodeHealth) status() node.Health {
	return node.Health{Pressures: h.eviction.Conditions(), NotReady: h.shutdown.NotReady(), Slow: h.slow.Message(h.cpu.Delays())}
}
