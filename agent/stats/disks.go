package stats

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

const (
	// walkPauseFactor makes the pause after a walk 20 times as long as the walk, which limits walks to about 5% of a CPU.
	walkPauseFactor = 20
	// diskIntervals is the minimum number of intervals between walks.
	diskIntervals = 3
	// quietIntervals is the most intervals between walks while the usage of the disks stays the same. One pod may have grown
	// by as much as another one has shrunk.
	quietIntervals = 30
	// A disk counts as unchanged within these margins, which allow for the logs of an idle node.
	quietBytes  = 256 << 10
	quietInodes = 16
)

// Places lists the directories that count toward a pod's disk usage, keyed by name.
type Places struct {
	// Written holds the containers' writable layers, and Logs holds their logs.
	Written, Logs map[string]string
	// Volumes are the emptyDirs on the disk.
	Volumes map[string]string
	// Files are the writable files that the node provides to all containers. They count as well (CVE-2020-8557).
	Files map[string]string
}

// diskUsage is the disk usage of one pod.
type diskUsage struct {
	written, logs, volumes map[string]*nodestats.FS
	all                    *nodestats.FS
}

// disks measures the pods' disk usage. That takes time in proportion to the number of files.
type disks struct {
	cfg  *Config
	last atomic.Pointer[map[types.UID]*diskUsage] // nil before the first time
	// inDemand is set when a request or the eviction manager reads the disk usage. The next walk is then not skipped.
	inDemand atomic.Bool
	// urgent takes the requests for a walk without delay. Each is a channel that is closed after that walk.
	urgent chan chan struct{}
}

// run measures until ctx is canceled. It skips a walk if nobody has read the last one and nothing seems to have changed. It cannot
// wait for a reader instead, because eviction needs recent figures as soon as the disk is full.
func (d *disks) run(ctx context.Context) {
	var lastWalk walkConditions
	for ctx.Err() == nil {
		now := d.conditions()
		wasRead := d.inDemand.Swap(false)
		isOld := now.at.Sub(lastWalk.at) >= quietIntervals*d.cfg.Interval
		if wasRead || isOld || now.differsFrom(lastWalk) {
			d.walk(ctx)
			lastWalk = now
		}
		d.pause(ctx, max(diskIntervals*d.cfg.Interval, walkPauseFactor*time.Since(now.at)))
	}
}

// pause serves the urgent requests until the duration has passed.
func (d *disks) pause(ctx context.Context, duration time.Duration) {
	over := time.After(duration)
	for {
		select {
		case done := <-d.urgent:
			d.walk(ctx)
			close(done)
		case <-over:
			return
		case <-ctx.Done():
			return
		}
	}
}

// MeasureDisks brings the pods' disk usage up to date for the next Look. If ctx ends first, the walk goes on in the background.
func (m *Meter) MeasureDisks(ctx context.Context) {
	done := make(chan struct{})
	select {
	case m.disks.urgent <- done:
	case <-ctx.Done():
		return
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// walkConditions describes the pods and the file systems that they write to, at the beginning of a walk.
type walkConditions struct {
	at           time.Time
	data, images *nodestats.FS // nil if unknown
	podVersions  map[types.UID]string
}

func (d *disks) conditions() walkConditions {
	c := walkConditions{at: time.Now(), data: fileSystem(d.cfg.Data), images: fileSystem(d.cfg.Images), podVersions: map[types.UID]string{}}
	for _, pod := range d.cfg.Pods() {
		c.podVersions[pod.UID] = pod.ResourceVersion
	}
	return c
}

func (c walkConditions) differsFrom(earlier walkConditions) bool {
	return !maps.Equal(c.podVersions, earlier.podVersions) || hasChanged(c.data, earlier.data) || hasChanged(c.images, earlier.images)
}

func hasChanged(now, earlier *nodestats.FS) bool {
	if now == nil || earlier == nil {
		return true
	}
	return distance(now.UsedBytes, earlier.UsedBytes) > quietBytes || distance(now.InodesUsed, earlier.InodesUsed) > quietInodes
}

// distance is zero if the file system does not report the number.
func distance(a, b *uint64) uint64 {
	if a == nil || b == nil {
		return 0
	}
	return max(*a, *b) - min(*a, *b)
}

// walk measures all pods. If a pod cannot be measured, the error is dropped and the pod keeps its previous usage.
func (d *disks) walk(ctx context.Context) {
	all := map[types.UID]*diskUsage{}
	for _, pod := range d.cfg.Pods() {
		if usage, err := d.measure(ctx, pod); err == nil {
			all[pod.UID] = usage
		} else if before := d.of(pod.UID); before != nil {
			all[pod.UID] = before
		}
	}
	if ctx.Err() == nil {
		d.last.Store(&all)
	}
}

// measure adds up a pod's disk usage. It stops at the first error.
func (d *disks) measure(ctx context.Context, pod *corev1.Pod) (*diskUsage, error) {
	places := d.cfg.Places(pod)
	var sum size
	now := metav1.Now()
	add := func(dirs map[string]string) (map[string]*nodestats.FS, error) {
		out := map[string]*nodestats.FS{}
		for name, dir := range dirs {
			s, err := measureTree(ctx, dir)
			if err != nil {
				return nil, err
			}
			sum.add(s)
			out[name] = s.toFS(now)
		}
		return out, nil
	}
	written, err := add(places.Written)
	if err != nil {
		return nil, err
	}
	logs, err := add(places.Logs)
	if err != nil {
		return nil, err
	}
	if _, err := add(places.Files); err != nil {
		return nil, err
	}
	volumes, err := add(places.Volumes)
	if err != nil {
		return nil, err
	}
	return &diskUsage{written: written, logs: logs, volumes: volumes, all: sum.toFS(now)}, nil
}

func (s size) toFS(at metav1.Time) *nodestats.FS {
	bytes := uint64(s.bytes + .5)
	inodes := uint64(s.inodes + .5)
	return &nodestats.FS{Time: at, UsedBytes: &bytes, InodesUsed: &inodes}
}

// of returns a pod's last measured usage, or nil if it has not been measured yet.
func (d *disks) of(uid types.UID) *diskUsage {
	if all := d.last.Load(); all != nil {
		return (*all)[uid]
	}
	return nil
}
