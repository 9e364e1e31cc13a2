package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/image/control"
	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/sites"
	"github.com/holt-project/holt/agent/static"
	"github.com/holt-project/holt/internal/client"
	fencing "github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/linux/fdstore"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/pki"
)

// Times of the agent.
const (
	settle          = 5 * time.Millisecond // changes that come within are taken together
	reclaimInterval = time.Minute          // folders that could not be removed are tried again
	shutdownTimeout = 2 * time.Second
)

// agent is the wired process.
type agent struct {
	Config
	id        *pki.Holder
	grant     join.Grant
	client    *client.Client
	cluster   *cluster
	inherited map[string]*os.File // the previous agent's sockets
	node      *corev1.Node
	nodeIPs   dualstack.Addrs

	images       *image.Store
	network      *network.Network
	wireGuardKey wireguard.Key
	proxy        *proxy.Proxy
	dns          *dns.Server
	sites        *sites.Sites
	pods         *pods.Manager
	fence        *fence.Fence
	static       *static.Pods
	desired      *desired
	health       *nodeHealth
	synced       chan struct{} // closed when all pods of the API and all Services are known
	pool         *gossip.Pool

	policies *networkpolicy.Enforcer

	// What has changed: the pods of this node, and of those the mirrors, all nodes, this agent's Node and its subnet,
	// and the volumes that are folders of this node.
	wanted, mirrors, nodes, own, subnet, folders signal
	hostPorts                                    signal // the pods or their addresses
}

// Run runs an agent until ctx ends. Its pods go on.
func Run(ctx context.Context, cfg Config) (err error) {
	if err := cfg.validate(); err != nil {
		return err
	}
	if err := kernel.Check(cfg.Log); err != nil {
		return err
	}
	release, err := cfg.lock()
	if err != nil {
		return err
	}
	defer release()
	if err := kernel.SaveForwarding(cfg.RunDir); err != nil {
		cfg.Log.Warn("holt reset will leave IP forwarding on", "error", err)
	}
	a := &agent{Config: cfg, wanted: newSignal(), nodes: newSignal(), own: newSignal(), subnet: newSignal(),
		folders: newSignal(), mirrors: newSignal(), hostPorts: newSignal(), synced: make(chan struct{})}
	a.inherited = fdstore.Take()
	id, grant, err := cfg.identify(ctx)
	if err != nil {
		return err
	}
	a.grant = grant
	if a.nodeIPs, err = node.Addresses(cfg.NodeIP, cfg.SecondaryNodeIP, grant.Cluster.ClusterCIDRs()); err != nil {
		return err
	}
	if a.id, err = pki.NewHolder(id); err != nil {
		return err
	}
	tls, err := a.id.ClientTLS()
	if err != nil {
		return err
	}
	if a.client, err = client.New(append(a.grant.Servers, cfg.Join...), tls, "holt-agent/"+cfg.Version); err != nil {
		return err
	}
	defer a.client.Close()
	return a.run(ctx)
}

// run starts the parts in the order in which they need each other, and joins them all.
func (a *agent) run(ctx context.Context) error {
	down := newShutdown(a)
	stopping := ctx.Done()
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	ctx, cancel := lasting(ctx, down)
	var wg sync.WaitGroup
	// What goroutines use is closed only after all of them have ended.
	defer a.close()
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer stop()
		prepareRestart(ctx, a, stopping)
	})

	pool, err := startGossip(a.Config, a.grant)
	if err != nil {
		return err
	}
	a.pool = pool
	wg.Go(func() { a.pool.Run(ctx, func() []string { return gossipPeers(a.client.Servers(), a.GossipPort) }) })

	wg.Go(func() {
		sign := func(ctx context.Context, csr []byte) ([]byte, error) { return renewed(ctx, a.client, csr, nil) }
		a.id.Keep(ctx, sign, func(id pki.Identity) error { return id.Save(a.data(identityDir)) }, a.Log)
	})

	encrypted, err := loadWireGuard(a)
	if err != nil {
		return err
	}
	registrar := node.New(node.Config{Name: a.Name, IPs: a.nodeIPs, StreamPort: StreamPort, DataDir: a.DataDir,
		Version: a.Version, Allocatable: a.allocatable, Health: func() node.Health { return a.health.status() },
		Annotations: map[string]string{localvolume.PathAnnotation: a.data("volumes"), fencing.Annotation: fencing.Version,
			wireguard.Annotation:      encrypted.String(),
			network.OverlayAnnotation: string(a.Overlay), gossip.PortAnnotation: a.pool.Port(),
			proxy.TunnelAnnotation: proxy.TunnelID(a.grant.GossipKey)},
	}, node.Via(a.client), a.Log)
	if err = a.register(ctx, registrar); err != nil {
		return err
	}
	a.cluster = newCluster(a.client, a.Name, a.data("volumes"), dualstack.ValidPrefixes(a.AllowedExternalIPs...), a.changed, a.Log)
	if err := openPolicies(ctx, a); err != nil {
		return err
	}
	a.startCaches(ctx, &wg)
	if err := a.openStores(ctx); err != nil {
		return err
	}
	if err := a.openNetwork(ctx); err != nil {
		return err
	}
	if err := errors.Join(a.openStatic(), a.openPods()); err != nil {
		return err
	}
	if a.health, err = newNodeHealth(a, down); err != nil {
		return err
	}
	a.sites = newSites(a)
	return a.serve(ctx, &wg, registrar)
}

// close gives back what was opened. Pods and their network stay.
func (a *agent) close() {
	if a.proxy != nil {
		handOverProxy(a)
	}
	if a.network != nil {
		a.network.Close()
	}
	if a.images != nil {
		_ = a.images.Close() // pulls are cancelled; what is stored is stored
	}
	if a.pool != nil {
		_ = a.pool.Close() // the sockets go with the process
	}
}

// startCaches begins to watch the API; nothing waits for it yet.
func (a *agent) startCaches(ctx context.Context, wg *sync.WaitGroup) {
	for _, run := range []func(context.Context){a.cluster.pods.Run, a.cluster.nodes.Run, a.cluster.services.Run,
		a.cluster.slices.Run, a.cluster.volumes.Run, a.cluster.events.Run} {
		wg.Go(func() { run(ctx) })
	}
}

func (a *agent) openStores(ctx context.Context) error {
	var err error
	if a.images, err = image.Open(a.data("images"), image.Options{Registries: a.Registries,
		HighPercent: a.ImageGCHigh, LowPercent: a.ImageGCLow, MinAge: a.ImageMinAge}, a.Log); err != nil {
		return err
	}
	if a.ImportDir == "" {
		return nil
	}
	if err := a.images.ImportFolder(ctx, a.ImportDir); err != nil {
		a.Log.Error("some images could not be imported", "folder", a.ImportDir, "error", err)
	}
	return nil
}

// serve runs everything until ctx ends or a part fails.
func (a *agent) serve(ctx context.Context, wg *sync.WaitGroup, registrar *node.Registrar) error {
	tls, err := a.id.ServerTLS()
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", netip.AddrPortFrom(a.NodeIP, StreamPort).String())
	if err != nil {
		return fmt.Errorf("logs: %w; stop the process that has the port", err)
	}
	wg.Go(func() { a.health.run(ctx) })
	web := newWeb(ctx, withUpgrades(a.Upgrades, a.grant.GossipKey, kubeletHandler(a)), a.Log)
	web.TLSConfig = tls
	failed := make(chan error, 8)
	run := func(what string, f func() error) {
		wg.Go(func() {
			if err := f(); err != nil && ctx.Err() == nil {
				failed <- fmt.Errorf("%s: %w", what, err)
			}
		})
	}
	run("logs", func() error { return web.ServeTLS(listener, "", "") })
	run("network", func() error { return a.network.Run(ctx) })
	a.feedNetwork(ctx, wg)
	startAnnouncer(ctx, wg, a.cluster, a.Upgrades, a.Log)
	wg.Go(func() {
		onChange(ctx, a.wanted, 0, func() {
			a.pods.Sync()
			a.hostPorts.raise()
		})
	})
	run("pods", func() error { return a.pods.Run(ctx) })
	run("shutdown", func() error { return a.health.shutdown.Serve(ctx, a.RunDir) })
	run("static pods", func() error { return a.runStatic(ctx) })
	wg.Go(func() { a.sites.Run(ctx) })
	wg.Go(func() { a.awaitPods(ctx) })
	wg.Go(func() { a.fence.Run(ctx) })
	wg.Go(func() { onChange(ctx, a.folders, reclaimInterval, func() { a.cluster.reclaim(ctx) }) })
	wg.Go(func() { collectImages(ctx, a.images, a.cluster.recordNode, a.Log) })
	run("images", func() error { return control.Serve(ctx, a.RunDir, a.images, a.Log) })
	run("network", func() error { return watchSubnet(ctx, a.cluster, dualstack.PodSubnets(a.node), a.subnet) })
	wg.Go(func() { a.keepNode(ctx, registrar) })
	select {
	case <-ctx.Done():
		err = nil
	case err = <-failed:
	}
	shut, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if e := web.Shutdown(shut); e != nil {
		_ = web.Close() // logs that are followed are cut
	}
	return err
}

// awaitPods waits until it is known which pods are wanted: before that, those that run stay as they are.
func (a *agent) awaitPods(ctx context.Context) {
	for _, synced := range []<-chan struct{}{a.cluster.pods.Synced(), a.cluster.services.Synced()} {
		select {
		case <-synced:
		case <-ctx.Done():
			return
		}
	}
	close(a.synced)
	a.hostPorts.raise()
	a.mirrors.raise()
}

// keepNode reports the Node as ready from when pods can run.
func (a *agent) keepNode(ctx context.Context, registrar *node.Registrar) {
	select {
	case <-a.cluster.nodes.Synced():
	case <-ctx.Done():
		return
	}
	a.Log.Info("the node is registered", "node", a.Name, "pods", a.node.Spec.PodCIDR)
	if a.Ready != nil {
		a.Ready()
	}
	seen := func() *corev1.Node { return a.cluster.nodes.Get("", a.Name) }
	registrar.Keep(ctx, a.own, seen, func() []corev1.ContainerImage { return nodeImages(a.images) })
}
