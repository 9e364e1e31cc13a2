package eviction

import (
	"context"
	"log/slog"
	"maps"
	"sync"

	"github.com/holt-project/holt/internal/contract/volumes/overflow"
)

// stopList has the volumes whose pods are stopped. It begins with the content of the Node's annotation, and then keeps that
// annotation up to date, so a stop also holds while no server is reachable.
type stopList struct {
	records  VolumeRecords
	log      *slog.Logger
	outdated chan struct{} // holds one request to write the annotation
	changing sync.Mutex    // lets one change run at a time

	mu     sync.Mutex
	stops  overflow.Stops // replaced, never changed; guarded by mu
	loaded bool           // guarded by mu
}

// all returns the stops, which the caller must not change. There are none until the Node is known.
func (l *stopList) all() overflow.Stops {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.loaded {
		node := l.records.Node()
		l.stops = overflow.StopsOf(node)
		l.loaded = node != nil
	}
	return l.stops
}

// change edits a copy of the stops, and puts it in their place.
func (l *stopList) change(edit func(overflow.Stops)) {
	l.changing.Lock()
	defer l.changing.Unlock()
	next := overflow.Stops{}
	maps.Copy(next, l.all())
	edit(next)
	l.mu.Lock()
	l.stops = next
	l.loaded = true
	l.mu.Unlock()
	l.sync()
}

// sync has the Node's annotation written if it differs from the stops.
func (l *stopList) sync() {
	node := l.records.Node()
	if node == nil || node.Annotations[overflow.StopsAnnotation] == l.all().Encode() {
		return
	}
	select {
	case l.outdated <- struct{}{}:
	default:
	}
}

// run writes the annotation until ctx ends. After a failure, the next call of sync tries again.
func (l *stopList) run(ctx context.Context) {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.outdated:
		}
		err := l.records.Publish(ctx, l.all())
		if err != nil && !failing && ctx.Err() == nil {
			l.log.Warn("cannot report the stopped volumes; will retry", "error", err)
		}
		failing = err != nil
	}
}

// threshold returns the lowest threshold that a stop has set for each resource, or zero.
func (l *stopList) threshold() (lowest overflow.Amount) {
	for _, stop := range l.all() {
		lowest.Bytes = lowerThreshold(lowest.Bytes, stop.Threshold.Bytes)
		lowest.Inodes = lowerThreshold(lowest.Inodes, stop.Threshold.Inodes)
	}
	return lowest
}

// raiseThresholds keeps the threshold of each stop at half of the most that has been free since then. Otherwise a volume that
// has left nothing would leave the disk unguarded, however much is freed later.
func (l *stopList) raiseThresholds(free overflow.Amount) {
	for name, stop := range l.all() {
		raised := overflow.Amount{
			Bytes:  raisedThreshold(stop.Threshold.Bytes, free.Bytes),
			Inodes: raisedThreshold(stop.Threshold.Inodes, free.Inodes),
		}
		if raised == stop.Threshold {
			continue
		}
		l.change(func(stops overflow.Stops) {
			current := stops[name] // a pod may have resumed it in the meantime
			current.Threshold = raised
			stops[name] = current
		})
	}
}

// raisedThreshold returns half of the free amount, if that is well above the threshold. Each change writes the Node, so small
// gains are ignored.
func raisedThreshold(threshold, free int64) int64 {
	wasShort := threshold > 0
	isWorthAWrite := free/2 > threshold+threshold/8
	if !wasShort || !isWorthAWrite {
		return threshold
	}
	return free / 2
}

// lowerThreshold returns the lower of two thresholds, where zero means that there is none.
func lowerThreshold(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
