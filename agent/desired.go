package agent

import (
	"context"
	"os"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/static"
	"github.com/holt-project/holt/internal/client"
)

// desired is the set of pods that the node should run: the static pods, and the pods of the API once all are listed.
type desired struct {
	*cluster
	static *static.Pods
	synced chan struct{} // closed when the API's pods and Services are listed
}

// newDesired returns a set that is empty until loadStaticPods and start.
func newDesired(cfg *Config, c *cluster) *desired {
	return &desired{cluster: c, synced: make(chan struct{}),
		static: static.New(cfg.staticPodDir(), cfg.Name, c, raise(c.wake.pods, c.wake.mirrors), cfg.Log)}
}

// loadStaticPods reads the static pods, which run even when no server is reachable. It creates the default directory.
func loadStaticPods(cfg *Config, pods *static.Pods) error {
	if cfg.StaticPods == "" {
		if err := os.MkdirAll(cfg.staticPodDir(), 0o700); err != nil {
			return err
		}
	}
	// A bad manifest must not keep the agent, or the other static pods, from starting.
	if err := pods.Load(); err != nil {
		cfg.Log.Error("failed to read a static pod manifest", "error", err)
	}
	return nil
}

// start watches the directory of static pods, and closes synced once the API's pods and Services are listed. Until then,
// running pods that came from the API are left alone.
func (d *desired) start(t *tasks) {
	t.startVital("static pods", func(ctx context.Context) error { return d.static.Run(ctx, d.wake.mirrors, d.mirrorOwner) })
	t.start(func(ctx context.Context) {
		if client.AwaitAll(ctx, d.pods.Synced(), d.services.Synced()) {
			close(d.synced)
			d.wake.hostPorts.raise()
			d.wake.mirrors.raise()
		}
	})
}

// mirrorOwner returns the Node's UID. It returns "" while the Node or the existing mirrors are unknown.
func (d *desired) mirrorOwner() types.UID {
	if n := d.ownNode(); n != nil && isClosed(d.pods.Synced()) {
		return n.UID
	}
	return ""
}

// Pods returns the desired pods. Mirrors of static pods are left out.
func (d *desired) Pods() []*corev1.Pod {
	all := d.static.List()
	if !isClosed(d.synced) {
		return all
	}
	for _, pod := range d.cluster.Pods() {
		if !static.IsMirror(pod) {
			all = append(all, pod)
		}
	}
	return all
}

// UpdateStatus writes a pod's status. A static pod's status goes into its mirror.
func (d *desired) UpdateStatus(ctx context.Context, pod *corev1.Pod) error {
	if oci.Static(pod) {
		return d.static.UpdateStatus(ctx, pod)
	}
	return d.cluster.UpdateStatus(ctx, pod)
}

// Finish removes a terminated pod from the API, or from the static pods.
func (d *desired) Finish(ctx context.Context, pod *corev1.Pod) error {
	if oci.Static(pod) {
		d.static.Finish(pod)
		return nil
	}
	return d.cluster.Finish(ctx, pod)
}
