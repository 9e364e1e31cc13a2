package eviction

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/overflow"
)

const (
	// maxSurveys covers a disk that fills from empty to full.
	maxSurveys = 64
	// paceInterval is the length of each of the two intervals that pace remembers.
	paceInterval = 5 * time.Minute
)

// diskResources are the resources that a disk can run short of.
var diskResources = []corev1.ResourceName{corev1.ResourceEphemeralStorage, inodes}

// partOf returns one of the diskResources of an amount.
func partOf(a overflow.Amount, resource corev1.ResourceName) int64 {
	if resource == inodes {
		return a.Inodes
	}
	return a.Bytes
}

// mostOf returns the larger amount of each resource.
func mostOf(a, b overflow.Amount) overflow.Amount {
	return overflow.Amount{Bytes: max(a.Bytes, b.Bytes), Inodes: max(a.Inodes, b.Inodes)}
}

// Disk is a reading of the file system that has the local volumes. Its inodes are zero if it has no limit on them.
type Disk struct{ Free, Capacity overflow.Amount }

// step is the smallest change of the free amount that is worth explaining. It shrinks as the disk fills, so volumes are
// rarely measured while there is plenty of room.
func (d Disk) step(resource corev1.ResourceName) int64 {
	return max(partOf(d.Free, resource)/8, partOf(d.Capacity, resource)/1000, 1)
}

// lostSince returns how much less is free than in an earlier reading.
func (d Disk) lostSince(earlier Disk, resource corev1.ResourceName) int64 {
	return partOf(earlier.Free, resource) - partOf(d.Free, resource)
}

// differsFrom reports whether the free amount of a resource has changed by a step.
func (d Disk) differsFrom(earlier Disk) bool {
	return slices.ContainsFunc(diskResources, func(resource corev1.ResourceName) bool {
		lost := d.lostSince(earlier, resource)
		return max(lost, -lost) >= d.step(resource)
	})
}

// exceedsRequest reports whether a volume takes more than it has requested. No volume has requested any inodes.
func exceedsRequest(pv *corev1.PersistentVolume, used overflow.Amount, resource corev1.ResourceName) bool {
	return resource == inodes || used.Bytes > pv.Spec.Capacity.Storage().Value()
}

// survey is a measurement of the disk and of the volumes on it.
type survey struct {
	began time.Time
	disk  Disk
	// sizes has an entry for each directory that existed. It is nil for a directory that was not measured.
	sizes map[string]*overflow.Amount
}

// growthSince returns how much a volume has grown since an earlier survey, or 0 if that is unknown.
func (s survey) growthSince(earlier survey, name string, resource corev1.ResourceName) int64 {
	now := s.sizes[name]
	before, existed := earlier.sizes[name]
	switch {
	case now == nil, existed && before == nil:
		return 0
	case !existed:
		return partOf(*now, resource)
	}
	return partOf(*now, resource) - partOf(*before, resource)
}

// history is a list of surveys, oldest first.
type history []survey

// with returns a new history that ends with s. A survey that adds little to the one before it is kept only while it is the
// latest, so that a disk that hovers at its threshold does not push out the older ones.
func (h history) with(s survey) history {
	if n := len(h); n >= 2 && !h[n-1].disk.differsFrom(h[n-2].disk) {
		h = h[:n-1]
	}
	oldest := max(len(h)+1-maxSurveys, 0)
	return append(slices.Clone(h[oldest:]), s)
}

// fastestGrowing returns the candidate above its request that has grown most while the disk lost its latest step, and its size.
// It returns nil unless such volumes account for half of that loss, because something else is filling the disk then.
func (h history) fastestGrowing(candidates []*corev1.PersistentVolume, resource corev1.ResourceName) (*corev1.PersistentVolume, overflow.Amount) {
	baseline, found := h.baseline(resource)
	if !found {
		return nil, overflow.Amount{}
	}
	latest := h[len(h)-1]
	var fastest *corev1.PersistentVolume
	var most, total int64
	for _, pv := range candidates {
		growth := latest.growthSince(baseline, pv.Name, resource)
		if growth <= 0 || !exceedsRequest(pv, *latest.sizes[pv.Name], resource) {
			continue
		}
		total += growth
		if growth > most {
			fastest = pv
			most = growth
		}
	}
	if 2*total < latest.disk.lostSince(baseline.disk, resource) {
		return nil, overflow.Amount{}
	}
	return fastest, *latest.sizes[fastest.Name]
}

// baseline returns the newest survey in which a step more was free than in the latest one.
func (h history) baseline(resource corev1.ResourceName) (s survey, found bool) {
	for _, earlier := range slices.Backward(h) {
		latest := h[len(h)-1].disk
		if latest.lostSince(earlier.disk, resource) >= latest.step(resource) {
			return earlier, true
		}
	}
	return survey{}, false
}

// pace remembers the most that the disk has had free during the last one to two paceIntervals. A single old reading would not
// do, because a cleanup since then would hide how fast the disk is filling now.
type pace struct {
	previous, current overflow.Amount // the most in each of the two intervals
	currentSince      time.Time
}

func (p *pace) observe(disk Disk, now time.Time) {
	if now.Sub(p.currentSince) >= paceInterval {
		*p = pace{previous: p.current, currentSince: now}
	}
	p.current = mostOf(p.current, disk.Free)
}

// isFast reports whether the disk will be full in about an hour or less.
func (p *pace) isFast(disk Disk, resource corev1.ResourceName) bool {
	emptiest := Disk{Free: mostOf(p.previous, p.current)}
	return disk.lostSince(emptiest, resource) >= disk.step(resource)
}
