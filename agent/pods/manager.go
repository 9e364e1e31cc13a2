package pods

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/keyedlock"
	"github.com/holt-project/holt/internal/podrules"
)

// Manager runs the pods of a node.
type Manager struct {
	cfg   Config
	parts Parts
	log   *slog.Logger
	kick  chan struct{} // holds one wake-up
	// oomFloor is the least OOM score that containers can be given.
	oomFloor int
	// capabilities is the mask of the capabilities that containers can be given.
	capabilities uint64
	// sysctls and appArmor decide which sysctls and AppArmor profiles pods may use.
	sysctls  oci.Sysctls
	appArmor oci.AppArmor
	// pages lists the huge page sizes for which containers get limits.
	pages []string
	// spares are shims without a pod.
	spares *client.Spares
	// volumeCache shares the reads of ConfigMaps and Secrets.
	volumeCache volume.Cache
	// fills keeps two pods from filling a PVC at the same time. Its keys are namespace/name.
	fills keyedlock.Set
	// starts limits how many pods start at the same time.
	starts turns
	// allocations tracks the CPU and memory that each pod has.
	allocations *allocations
	// admitter decides whether new pods fit.
	admitter *admitter
	// users allocates ID ranges to pods with a user namespace.
	users idRanges
	// cgroups are the groups above the pods.
	cgroups *nodeCgroups
	// pauses keeps the agent from writing to the volumes of paused pods, and from probing them.
	pauses *pauseTable
	// refresh is the revision of the last RefreshVolumes.
	refresh atomic.Uint64
	metrics *metrics

	mu      sync.Mutex
	workers map[types.UID]*worker // guarded by mu
}

// New creates a Manager. It does nothing until Run is called.
func New(cfg Config, parts Parts, log *slog.Logger) *Manager {
	cfg = cfg.withDefaults()
	m := &Manager{
		cfg:          cfg,
		parts:        parts,
		log:          log,
		spares:       client.NewSpares(cfg.ShimBinary),
		starts:       newTurns(),
		kick:         make(chan struct{}, 1),
		workers:      map[types.UID]*worker{},
		allocations:  newAllocations(cfg.Allocatable),
		oomFloor:     lowestOOMScore(),
		capabilities: ownCapabilities(),
		sysctls:      cfg.Sysctls,
		appArmor:     oci.NodeAppArmor(),
		pages:        hugepageSizes(),
		users:        idRanges{pods: map[uint32]types.UID{}},
		pauses:       newPauseTable(),
		metrics:      newMetrics(),
	}
	m.admitter = &admitter{allocatable: cfg.Allocatable, nodeAdmits: parts.Admit,
		decided: map[types.UID]decidedPod{}, waiting: map[types.UID]func(){}}
	m.cgroups = &nodeCgroups{cfg: &m.cfg, log: log, metrics: m.metrics, written: map[cgroupSetting]uint64{}, failing: map[cgroupSetting]bool{}}
	return m
}

// Sync signals that the set of desired pods may have changed. It is cheap and does not block.
func (m *Manager) Sync() {
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

// Run finds the pods that an earlier agent left, and then keeps the running pods in line with the desired pods until ctx
// ends. Running pods are left untouched when it returns. It fails only if its directories cannot be used. Later failures in
// restore, reconcile and sweep are logged, or left to the worker of the pod.
func (m *Manager) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	if err := os.MkdirAll(m.cfg.Paths.PodLogs(), 0o755); err != nil {
		return fmt.Errorf("pods: %w", err)
	}
	if err := forgetLastBoot(m.cfg.RunDir); err != nil {
		return fmt.Errorf("pods: %w", err)
	}
	known, err := m.onDisk()
	if err != nil {
		return err
	}
	known = append(known, m.parts.Holders...)
	m.restore(known)
	group.Go(func() { m.spares.Run(ctx) })
	synced := m.parts.Synced
	if synced == nil {
		m.startWorkers(ctx, &group, known)
	}
	sweep := time.NewTicker(m.cfg.Timing.Sweep)
	defer sweep.Stop()
	for {
		m.reconcile(ctx, &group)
		select {
		case <-m.kick:
		case <-synced:
			synced = nil
			m.startWorkers(ctx, &group, known)
		case <-sweep.C:
			m.cgroups.invalidate()
			if synced == nil { // until the sync, a lost pod looks like one that is not listed yet
				sweeper{cfg: &m.cfg, links: m.parts.Links, log: m.log}.sweep(ctx, m.Running())
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// restore reads the user ranges and admissions of an earlier agent's pods, before a new pod can take them. If a record
// cannot be read, the pod's worker reports that and tries again.
func (m *Manager) restore(known []types.UID) {
	for _, uid := range known {
		rec, err := readRecord(podDir(m.cfg.DataDir, uid))
		if isUnreadable(err) {
			m.users.markUnknown(uid)
		}
		if rec != nil {
			m.restorePod(uid, rec)
		}
	}
}

func (m *Manager) restorePod(uid types.UID, rec *podRecord) {
	m.users.keep(rec.Users, uid)
	m.admitter.update(uid, rec)
}

// startWorkers starts a worker for each desired pod, and then for each pod of an earlier agent that is no longer desired.
func (m *Manager) startWorkers(ctx context.Context, group *sync.WaitGroup, known []types.UID) {
	m.reconcile(ctx, group)
	for _, uid := range known {
		m.mu.Lock()
		hasWorker := m.workers[uid] != nil
		m.mu.Unlock()
		if !hasWorker {
			m.start(ctx, group, uid, nil)
		}
	}
	m.allocations.markComplete()
}

// onDisk lists the pods that have a directory on this node.
func (m *Manager) onDisk() ([]types.UID, error) {
	seen := map[types.UID]bool{}
	var out []types.UID
	for _, root := range []string{m.cfg.DataDir, m.cfg.RunDir} {
		dir := filepath.Join(root, "pods")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("pods: %w", err)
		}
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("pods: %w", err)
		}
		for _, e := range entries {
			if uid := types.UID(e.Name()); e.IsDir() && !seen[uid] {
				seen[uid] = true
				out = append(out, uid)
			}
		}
	}
	return out, nil
}

func (m *Manager) desired() map[types.UID]*corev1.Pod {
	out := map[types.UID]*corev1.Pod{}
	for _, pod := range m.parts.Sources.Pods() {
		// The UID becomes the name of directories and of a cgroup.
		if uid := string(pod.UID); uid == "" || strings.ContainsAny(uid, "/\x00") || uid == "." || uid == ".." {
			m.log.Error("ignoring a pod with an invalid UID", "pod", pod.Namespace+"/"+pod.Name)
			continue
		}
		out[pod.UID] = pod
	}
	return out
}

// reconcile gives every desired pod a worker, and passes each worker the current version of its pod.
func (m *Manager) reconcile(ctx context.Context, group *sync.WaitGroup) {
	desired := m.desired()
	m.cgroups.apply(desired)
	m.admitter.podsChanged(desired)
	var fresh []*corev1.Pod
	m.mu.Lock()
	for uid, pod := range desired {
		if m.workers[uid] != nil {
			continue
		}
		fresh = append(fresh, pod)
		if !podrules.HasEnded(pod) {
			m.allocations.set(pod) // before a resize that came with the new pod can take its room
		}
	}
	for uid, w := range m.workers {
		w.update(desired[uid])
	}
	m.mu.Unlock()
	for _, pod := range fresh {
		m.start(ctx, group, pod.UID, pod)
	}
}

func (m *Manager) start(ctx context.Context, group *sync.WaitGroup, uid types.UID, pod *corev1.Pod) {
	w := newWorker(m, uid, pod)
	m.mu.Lock()
	m.workers[uid] = w
	m.mu.Unlock()
	group.Go(func() {
		w.run(ctx)
		m.pauses.forget(uid)
		m.mu.Lock()
		delete(m.workers, uid)
		m.mu.Unlock()
		m.Sync() // the pod may be wanted again
	})
}
