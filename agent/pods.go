package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/pods"
	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/binary"
	fencing "github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
)

// workloads holds the pod manager, the two components that decide whether a pod may run, and the store of pod logs.
type workloads struct {
	pods   *pods.Manager
	fence  *fence.Fence
	health *health
	logs   *logstore.Store

	imageSettings func(context.Context, holtapi.ImageRequest) (holtapi.ImageSettings, error)
}

// newWorkloads creates the pod manager, the fence and the health together, because they depend on each other in two cycles.
// The manager asks the fence for permits, and the fence renews them through the manager. The manager asks health to admit a
// pod, and health terminates pods through the manager. The closures that complete the cycles are not called before start.
func newWorkloads(cfg *Config, self member, pool *gossip.Pool, cluster *cluster, desired *desired, images *image.Store,
	traffic *traffic, drivers *drivers) (*workloads, error) {
	config, err := podsConfig(cfg, self)
	if err != nil {
		return nil, err
	}
	var manager *pods.Manager
	var health *health
	renew := func(ctx context.Context, uid types.UID, until time.Duration) error {
		return manager.Renew(ctx, uid, until)
	}
	admit := func(pod *corev1.Pod) (reason, message string) { return health.admit(pod) }

	logs := logstore.Open(cfg.data(logstore.DirName), cfg.paths, cfg.Log)
	permits := newFence(cluster, pool, renew)
	manager = pods.New(config, pods.Parts{Cluster: desired, Sources: desired, Synced: desired.synced,
		RuntimeHandler: cluster.RuntimeHandler, NamespaceUID: cluster.namespaceUID, Certificates: cluster.API, Node: nodeSource{cluster},
		Images: image.Importing{Store: images, Dir: cfg.ImportDir}, Mounter: images, Users: images,
		Links: policyLinks{traffic.network, traffic.policies, traffic.metadata, desired}, Permits: permits, Admit: admit, CSI: drivers.csi,
		Sized: drivers.sized.Manager, Devices: drivers.devices, RetireLogs: logs.Retire, AwaitWithdrawal: cluster.feed.AwaitWithdrawal,
		Holders: slices.Concat(drivers.devices.Holders(), drivers.csi.Holders(), drivers.sized.Pods()),
	}, cfg.Log)
	drivers.sized.kill = manager.Kill
	health, err = newHealth(cfg, cluster, desired, manager, drivers, images, traffic, logs)
	imageSettings := func(ctx context.Context, request holtapi.ImageRequest) (holtapi.ImageSettings, error) {
		return pods.ImageSettings(ctx, images, request, cfg.Log)
	}
	return &workloads{manager, permits, health, logs, imageSettings}, err
}

// start runs the desired pods, and serves the socket by which the machine announces its shutdown.
func (w *workloads) start(t *tasks, runDir string, cluster *cluster, desired *desired) {
	t.start(func(ctx context.Context) {
		onChange(ctx, cluster.wake.pods, 0, func() {
			w.pods.Sync()
			w.fence.PodsChanged()
			cluster.wake.hostPorts.raise()
		})
	})
	t.start(func(ctx context.Context) { onChange(ctx, cluster.wake.devices, 0, w.pods.DevicesChanged) })
	t.startVital("pod manager", w.pods.Run)
	t.startVital("shutdown socket", func(ctx context.Context) error { return w.health.shutdown.Serve(ctx, runDir) })
	desired.start(t)
	t.start(w.fence.Run)
	keepLogs(t, w.logs, cluster.feed)
}

// writeShim writes the shim's binary into the data directory. Only new pods need it, so the agent starts even if the disk
// has no room for it. In that case install is not nil, and tries again until it has succeeded once.
func writeShim(cfg *Config) (path string, install func() error, err error) {
	path, err = binary.WriteOut(cfg.data("bin"))
	if path == "" || !datadir.IsFull(err) {
		return path, nil, err
	}
	cfg.Log.Warn("the disk is full, so new pods cannot start until there is free space", "error", err)
	var mu sync.Mutex
	installed := false
	return path, func() error {
		mu.Lock()
		defer mu.Unlock()
		if installed {
			return nil
		}
		_, err := binary.WriteOut(cfg.data("bin"))
		installed = err == nil
		return err
	}, nil
}

// podsConfig writes the shim's binary into the data directory, and measures the machine.
func podsConfig(cfg *Config, self member) (pods.Config, error) {
	shim, installShim, err := writeShim(cfg)
	if err != nil {
		return pods.Config{}, err
	}
	// Missing seccomp support is not fatal. The error is passed on to the pod manager in Config.NoSeccomp.
	noSeccomp := binary.Check()
	if noSeccomp != nil {
		cfg.Log.Warn("seccomp is unavailable, so containers are less confined", "error", noSeccomp)
	}
	// A new Node has no status yet, so the machine is measured here.
	capacity, allocatable, err := cfg.resources()
	if err != nil {
		return pods.Config{}, err
	}
	sysctls, err := oci.NewSysctls(cfg.AllowedUnsafeSysctls)
	if err != nil {
		return pods.Config{}, fmt.Errorf("--allowed-unsafe-sysctls: %w", err)
	}
	reserved, err := node.ParseReserved(cfg.SystemReserved)
	if err != nil {
		return pods.Config{}, err
	}
	granted := self.identity.Grant.Cluster
	return pods.Config{
		NodeIPs:       self.ips,
		RunDir:        cfg.RunDir,
		DataDir:       cfg.DataDir,
		Paths:         cfg.paths,
		CgroupRoot:    cfg.CgroupRoot,
		ShimBinary:    shim,
		InstallShim:   installShim,
		Runtimes:      cfg.Runtimes,
		PodPids:       cfg.PodMaxPids,
		NoSeccomp:     noSeccomp,
		Sysctls:       sysctls,
		ClusterDomain: granted.Domain,
		Resolv:        podResolv(cfg.ResolvConf, granted.Domain, granted.DNS),
		Capacity:      capacity,
		Allocatable:   allocatable,
		// The limit lies above allocatable by the hard eviction threshold, so pods are evicted before the kernel kills one.
		MemoryLimit: capacity.Memory().Value() - reserved.Memory().Value(),
		// With any other root, the parent cgroup belongs to the administrator or to a local cluster.
		OwnsCgroupParent: cfg.CgroupRoot == DefaultCgroupRoot,
	}, nil
}

// podResolv returns a function that generates a pod's resolv.conf. It reads the machine's file for each pod.
func podResolv(hostFile, domain string, server netip.Addr) func(*corev1.Pod) (string, error) {
	return func(pod *corev1.Pod) (string, error) {
		host, err := os.ReadFile(hostFile)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
		return dns.PodResolv(pod, dns.PodConfig{Domain: domain, Servers: []netip.Addr{server}, Host: string(host)})
	}
}

// newFence creates the fence for this node's pods. It also makes this node a witness for other nodes.
func newFence(c *cluster, pool *gossip.Pool, renew func(context.Context, types.UID, time.Duration) error) *fence.Fence {
	peer := func(name string) *corev1.Node { return c.nodes.Get("", name) }
	pool.Answer(func(claim string) bool { return fencing.Testify(claim, peer) })
	return fence.New(fence.Config{
		Name: c.node, Node: c.readNode, UpdateNode: node.Via(c.api).Update, Pod: c.readPod,
		Pods: c.Pods, Nodes: c.nodes.List, Synced: []<-chan struct{}{c.pods.Synced(), c.nodes.Synced()},
		Confirm: func(ctx context.Context, witness, claim string) bool {
			return pool.Confirm(ctx, gossip.MemberName(pki.RoleAgent, witness), claim)
		},
		Renew: renew, Now: fence.SinceBoot,
	}, c.log)
}

// nodeSource implements pods.NodeSource.
type nodeSource struct{ cluster *cluster }

func (s nodeSource) Cached() *corev1.Node { return s.cluster.ownNode() }

func (s nodeSource) Read(ctx context.Context) (*corev1.Node, error) { return s.cluster.readNode(ctx) }
