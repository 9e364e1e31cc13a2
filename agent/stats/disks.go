package stats

import (
	"context"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/nodestats"
)

const (
	// diskShare bounds the reading of trees to a twentieth of one processor.
	diskShare = 20
	// diskRounds is how many intervals pass between two readings at least.
	diskRounds = 3
)

// Places are the folders of one pod whose sizes count as its own, by name.
type Places struct {
	// Written is what containers have written besides their volumes; Logs are their logs.
	Written, Logs map[string]string
	// Volumes are the emptyDirs on the disk.
	Volumes map[string]string
	// Files are what the node gives all containers, who may write to it: the pod answers for that, too (CVE-2020-8557).
	Files map[string]string
}

// taken is what one pod takes of the disk.
type taken struct {
	written, logs, volumes map[string]*nodestats.FS
	all                    *nodestats.FS
}

// disks measures what pods have on the disk, which takes as long as there are files.
type disks struct {
	cfg  *Config
	last atomic.Pointer[map[types.UID]*taken] // nil before the first time
}

// run measures until ctx ends.
func (d *disks) run(ctx context.Context) {
	for ctx.Err() == nil {
		begun := time.Now()
		all := map[types.UID]*taken{}
		for _, pod := range d.cfg.Pods() {
			if one, err := d.measure(ctx, pod); err == nil {
				all[pod.UID] = one
			} else if before := d.of(pod.UID); before != nil {
				all[pod.UID] = before
			}
		}
		if ctx.Err() == nil {
			d.last.Store(&all)
		}
		pause := time.NewTimer(max(diskRounds*d.cfg.Interval, diskShare*time.Since(begun)))
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
		}
	}
}

func (d *disks) measure(ctx context.Context, pod *corev1.Pod) (*taken, error) {
	places := d.cfg.Places(pod)
	var sum size
	now := metav1.Now()
	add := func(folders map[string]string) (map[string]*nodestats.FS, error) {
		out := map[string]*nodestats.FS{}
		for name, dir := range folders {
			s, err := measureTree(ctx, dir)
			if err != nil {
				return nil, err
			}
			sum.add(s)
			out[name] = s.told(now)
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
	return &taken{written, logs, volumes, sum.told(now)}, err
}

func (s size) told(at metav1.Time) *nodestats.FS {
	bytes := uint64(s.bytes + .5)
	inodes := uint64(s.inodes + .5)
	return &nodestats.FS{Time: at, UsedBytes: &bytes, InodesUsed: &inodes}
}

// of is what a pod took when it was measured last; nil if it never was.
func (d *disks) of(uid types.UID) *taken {
	if all := d.last.Load(); all != nil {
		return (*all)[uid]
	}
	return nil
}
