package agent

import (
	"context"
	"errors"
	"os"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/sleep"
)

// Run runs an agent until ctx ends. The node's pods keep running after it returns.
func Run(ctx context.Context, cfg Config) error {
	sleep.Stagger()
	err := joinAndRun(ctx, cfg)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // a request to stop during the start is not a failure
	}
	return err
}

func joinAndRun(ctx context.Context, cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	if err := kernel.Check(cfg.Log); err != nil {
		return err
	}
	unlock, err := datadir.Lock(cfg.DataDir, "agent")
	if err != nil {
		return err
	}
	defer unlock()
	if err := kernel.SaveForwarding(cfg.RunDir); err != nil {
		cfg.Log.Warn("cannot record the original IP forwarding settings, so holt reset will leave IP forwarding on", "error", err)
	}
	// The map is empty if no earlier agent has handed over its sockets.
	inherited := fdstore.Take()
	self, err := joinCluster(ctx, &cfg)
	if err != nil {
		return err
	}
	defer self.api.Close()
	if err := cfg.openPaths(); err != nil {
		return err
	}
	return run(ctx, &cfg, self, inherited)
}

// run creates the agent's components, starts their loops, and waits for them. See doc.go for why the order matters. It
// returns the error of the first setup step or vital task that fails. Other tasks handle their own errors. In either case,
// t.close stops the tasks and closes what the steps have registered with t.
func run(ctx context.Context, cfg *Config, self member, inherited map[string]*os.File) error {
	t := newTasks(ctx)
	defer t.close()

	pool, err := startGossip(t, cfg, self)
	if err != nil {
		return err
	}
	t.startVital("certificate", func(ctx context.Context) error { return self.identity.KeepRenewed(ctx, self.api) })
	registered, err := register(t.ctx, cfg, self, pool.Port())
	if err != nil {
		return err
	}
	// Key rotations only take registered nodes into account, so this starts after the registration.
	t.start(func(ctx context.Context) { self.identity.KeepKeys(ctx, self.api) })

	cluster := newCluster(cfg, self.api, self.outside)
	desired := newDesired(cfg, cluster)
	policies, setNetwork, err := newPolicies(t.ctx, cfg, self, registered.subnets, cluster, desired)
	if err != nil {
		return err
	}
	cluster.start(t)

	images, err := openImages(t, cfg, self)
	if err != nil {
		return err
	}
	traffic, err := openTraffic(t, cfg, self, registered, cluster, desired, policies, inherited)
	if err != nil {
		return err
	}
	setNetwork(traffic.network)

	if err := loadStaticPods(cfg, desired.static); err != nil {
		return err
	}
	drivers, err := newDrivers(cfg, cluster, desired, mirrorAddresses(cfg, self, registered))
	if err != nil {
		return err
	}
	registered.config.Advertise = drivers.devices.Plugins.Advertise
	workloads, err := newWorkloads(cfg, self, pool, cluster, desired, images, traffic, drivers)
	if err != nil {
		return err
	}
	sites := newSites(cfg, self, cluster, desired, traffic, inherited)
	backups := newBackups(t, cfg, self, desired, workloads, drivers.sized)
	kubelet, err := listenKubelet(t.ctx, cfg, self, desired, workloads, traffic.proxy, sites, backups)
	if err != nil {
		return err
	}
	defer kubelet.shutdown()

	registered.config.Measure = func() map[string]string {
		annotations := measureNetwork(cfg, self)
		annotations[nodenet.SilentRelaysAnnotation] = traffic.network.SilentRelays()
		annotations[nodenet.TrialPassedAnnotation] = traffic.network.PassedTrial()
		return annotations
	}
	registered.config.Health = workloads.health.status
	registrar := node.New(registered.config, node.Via(cluster.api), cfg.Log)

	t.beforeStop(func(ctx context.Context) {
		if isClosed(desired.synced) { // otherwise the agent has not begun to serve
			prepareRestart(ctx, cfg, traffic.proxy, workloads.fence, registrar)
		}
		workloads.health.awaitShutdown(ctx)
	})
	workloads.health.start(t)
	t.startVital("kubelet port", kubelet.serve)
	keepTunnels(t, cfg, self, kubelet)
	traffic.start(t, cluster, desired, sites.Ready())
	traffic.feedPodRanges(t, cluster, self.identity.Grant.Cluster.ClusterCIDRs(), cfg.data(savedNode))
	followServers(t, cfg, self, pool, cluster.feed)
	startAnnouncer(t, cfg, cluster)
	drivers.start(t)
	workloads.start(t, cfg.RunDir, cluster, desired)
	t.start(func(ctx context.Context) { workloads.fence.EndRestart(ctx, cfg.isInTrial) })
	t.start(sites.Run)
	readyWithSites(t, cfg, sites)
	t.start(cluster.reclaimVolumes)
	t.start(backups.Run)
	t.start(func(ctx context.Context) { cluster.keepInventory(ctx, drivers.sized) })
	maintainImages(t, cfg, images, cluster.warn)
	t.startVital("pod subnet", func(ctx context.Context) error {
		return node.WatchSubnet(ctx, registered.subnets, cluster.wake.subnet, cluster.ownNode)
	})
	t.start(func(ctx context.Context) { reportNode(ctx, cfg, registered.podCIDR, registrar, cluster, images) })
	return t.wait()
}
