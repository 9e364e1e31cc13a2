package stats

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// defaultInterval is the time between measurements while clients are requesting them.
	defaultInterval = 10 * time.Second
	// backgroundIntervals is the number of intervals between measurements while there are no requests. It is a little
	// more than a minute, so that the measurement that the servers request every minute is the only one.
	backgroundIntervals = 7
)

// Config says what to measure. All fields but Interval are required.
type Config struct {
	Node string
	// Data is a directory on the disk that pods write to. Images is a directory on the disk that holds the images.
	Data, Images string
	// Group is the cgroup of a pod.
	Group func(*corev1.Pod) string
	// Pods lists the pods of the node.
	Pods func() []*corev1.Pod
	// Places returns the directories that count toward a pod's disk usage.
	Places func(*corev1.Pod) Places
	// Claims lists the volumes of a pod that are backed by PVCs.
	Claims func(*corev1.Pod) []Claim
	// NetworkNamespace is the file of a pod's network namespace.
	NetworkNamespace func(*corev1.Pod) string
	// Interval is the minimum time between measurements. Zero means 10 s.
	Interval time.Duration
}

// Meter measures the resource usage of the node and its pods.
type Meter struct {
	cfg    Config
	log    *slog.Logger
	disks  disks
	claims claims

	mu     sync.Mutex
	last   *measurement       // guarded by mu; nil before the first
	at     time.Time          // of last; guarded by mu
	before map[string]reading // CPU totals of the last measurement, by cgroup; guarded by mu

	detailsMu sync.Mutex
	details   *details // guarded by detailsMu; nil before the first
}

// measurement is a summary along with the pods and containers that it covers. It is immutable.
type measurement struct {
	*nodestats.Summary
	pods     []*corev1.Pod
	attempts []attempt
}

// attempt is a running container with its CPU and memory.
type attempt struct {
	nodestats.Container
	pod    *corev1.Pod
	status *corev1.ContainerStatus
	group  *cgroup.Group
}

// reading is the total CPU time used up to some moment.
type reading struct {
	at  time.Time
	cpu time.Duration
}

// rateSince returns the average CPU usage in nanocores, or nil if the total has decreased or no time has passed.
func (r reading) rateSince(before reading) *uint64 {
	if r.cpu < before.cpu || !r.at.After(before.at) {
		return nil
	}
	cores := float64(r.cpu-before.cpu) / float64(r.at.Sub(before.at))
	return new(uint64(cores * float64(time.Second)))
}

// New returns a Meter. Call Run to start its background measurements.
func New(cfg Config, log *slog.Logger) *Meter {
	if cfg.Interval <= 0 {
		cfg.Interval = defaultInterval
	}
	m := &Meter{cfg: cfg, log: log, before: map[string]reading{}}
	m.disks.cfg = &m.cfg
	m.disks.urgent = make(chan chan struct{})
	m.claims = claims{cfg: &m.cfg, log: log, requests: make(chan struct{}, 1)}
	return m
}

// Run measures periodically until ctx is canceled, so that the first request already finds CPU rates.
func (m *Meter) Run(ctx context.Context) {
	var walking sync.WaitGroup
	defer walking.Wait()
	walking.Go(func() { m.disks.run(ctx) })
	go m.claims.run(ctx) // not waited for: a claim may be on a network file system that hangs
	maxAge := backgroundIntervals * m.cfg.Interval
	for ctx.Err() == nil {
		_, at := m.newerThan(maxAge)
		sleep.For(ctx, time.Until(at.Add(maxAge)))
	}
}

// latest returns a measurement that is at most an interval old.
func (m *Meter) latest() *measurement {
	last, _ := m.newerThan(m.cfg.Interval)
	return last
}

// newerThan returns the last measurement and its time, after measuring again if that has reached maxAge.
func (m *Meter) newerThan(maxAge time.Duration) (*measurement, time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last == nil || time.Since(m.at) >= maxAge {
		r := m.newRound(m.before)
		m.last = r.measure(m.Node())
		m.at = time.Now()
		m.before = r.sums
	}
	return m.last, m.at
}

// Summary returns a measurement that is at most an interval old. The caller must not change it.
func (m *Meter) Summary() *nodestats.Summary { return m.latest().Summary }

// Look measures everything immediately, without CPU rates. The pods' disk usage comes from the last walk, because walking
// is slow.
func (m *Meter) Look() *nodestats.Summary {
	m.disks.inDemand.Store(true)
	return m.newRound(nil).measure(m.Node()).Summary
}

// Node measures the node's memory, disks and PIDs. It takes only a few system calls. A measurement that fails is left out,
// and the others are still returned.
func (m *Meter) Node() nodestats.Node {
	n := nodestats.Node{
		NodeName: m.cfg.Node,
		FS:       fileSystem(m.cfg.Data),
		Runtime:  &nodestats.Runtime{ImageFS: fileSystem(m.cfg.Images)},
	}
	var err error
	if n.Memory, err = nodeMemory(); err != nil {
		m.log.Warn("cannot measure the node's memory", "error", err)
	}
	if n.PIDs, err = processIDs(); err != nil {
		m.log.Warn("cannot count the node's process IDs", "error", err)
	}
	return n
}

// round is one measurement in progress. It computes rates since the readings in before, and collects new readings in sums.
type round struct {
	cfg          *Config
	log          *slog.Logger
	disks        *disks
	before, sums map[string]reading
	attempts     []attempt
}

func (m *Meter) newRound(before map[string]reading) *round {
	return &round{cfg: &m.cfg, log: m.log, disks: &m.disks, before: before, sums: map[string]reading{}}
}

// measure measures the node and its pods. A pod that cannot be measured is left out, with a warning unless it has no
// cgroup.
func (r *round) measure(node nodestats.Node) *measurement {
	s := &measurement{Summary: &nodestats.Summary{Node: r.node(node), Pods: []nodestats.Pod{}}}
	for _, pod := range r.cfg.Pods() {
		measured, err := r.pod(pod)
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				r.log.Warn("cannot measure a pod", "pod", pod.Namespace+"/"+pod.Name, "error", err)
			}
			continue
		}
		s.Pods = append(s.Pods, measured)
		s.pods = append(s.pods, pod)
	}
	s.attempts = r.attempts
	return s
}

// node adds the start time and the processors to what Meter.Node has measured.
func (r *round) node(n nodestats.Node) nodestats.Node {
	n.StartTime = metav1.NewTime(bootTime()) // zero if the boot time cannot be read
	if busy, err := busyTime(); err == nil {
		n.CPU = r.cpu("/", busy)
	} else {
		r.log.Warn("cannot measure the node's CPU usage", "error", err)
	}
	return n
}

// pod measures a pod and its containers. The error is fs.ErrNotExist if it has no group.
func (r *round) pod(pod *corev1.Pod) (nodestats.Pod, error) {
	out := nodestats.Pod{PodRef: nodestats.PodRef{Name: pod.Name, Namespace: pod.Namespace, UID: pod.UID},
		Containers: []nodestats.Container{}}
	if pod.Status.StartTime != nil {
		out.StartTime = *pod.Status.StartTime
	}
	group, err := cgroup.Open(r.cfg.Group(pod))
	if err != nil {
		return out, err
	}
	if out.CPU, out.Memory, err = r.group(group, out.StartTime.Time); err != nil {
		return out, err
	}
	// The process count is optional, so it is left out if it cannot be read.
	if count, err := group.Tasks(); err == nil {
		out.Processes = &nodestats.Processes{Count: &count}
	}
	disk := r.disks.of(pod.UID)
	if disk != nil {
		out.Disk = disk.all
		for _, name := range slices.Sorted(maps.Keys(disk.volumes)) {
			out.Volumes = append(out.Volumes, nodestats.Volume{FS: *disk.volumes[name], Name: name})
		}
	}
	children, err := group.Children()
	if err != nil {
		return out, err
	}
	for _, child := range children {
		status := running(pod, child)
		if status == nil {
			continue
		}
		name := status.Name
		started := status.State.Running.StartedAt
		c := nodestats.Container{Name: name, StartTime: started}
		if disk != nil {
			c.Rootfs = disk.written[name]
			c.Logs = disk.logs[name]
		}
		// A container that cannot be measured has usually just exited, and is left out.
		c.CPU, c.Memory, err = r.group(group.Child(child), started.Time)
		if err == nil {
			out.Containers = append(out.Containers, c)
			r.attempts = append(r.attempts, attempt{c, pod, status, group.Child(child)})
		}
	}
	return out, nil
}

// running returns the status of the container that a cgroup is named after ("NAME-NUMBER"), or nil if it is not running.
func running(pod *corev1.Pod, attempt string) *corev1.ContainerStatus {
	i := strings.LastIndex(attempt, "-")
	if i < 0 {
		return nil
	}
	for _, list := range [][]corev1.ContainerStatus{pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses,
		pod.Status.EphemeralContainerStatuses} {
		for j := range list {
			if c := &list[j]; c.Name == attempt[:i] && c.State.Running != nil {
				return c
			}
		}
	}
	return nil
}

// group measures a cgroup that was created at since. On the first measurement, the rate covers the cgroup's whole lifetime,
// so that a new pod has a rate right away.
func (r *round) group(g *cgroup.Group, since time.Time) (*nodestats.CPU, *nodestats.Memory, error) {
	u, err := g.Usage()
	if err != nil {
		return nil, nil, err
	}
	if _, known := r.before[g.Path()]; !known && r.before != nil && !since.IsZero() {
		r.before[g.Path()] = reading{at: since}
	}
	return r.cpu(g.Path(), u.CPU), &nodestats.Memory{Time: metav1.Now(), UsageBytes: &u.Memory,
		WorkingSetBytes: &u.WorkingSet, RSSBytes: &u.RSS}, nil
}

// cpu records a CPU total, and computes the rate since the previous one.
func (r *round) cpu(key string, sum time.Duration) *nodestats.CPU {
	now := reading{time.Now(), sum}
	r.sums[key] = now
	total := uint64(sum)
	out := &nodestats.CPU{Time: metav1.NewTime(now.at), UsageCoreNanoSeconds: &total}
	if before, ok := r.before[key]; ok {
		out.UsageNanoCores = now.rateSince(before)
	}
	return out
}
