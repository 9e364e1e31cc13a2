package collector

import (
	"maps"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// backlog is the sum of a node's samples since a subscriber last took them. It has only the targets that had clients.
type backlog struct {
	updated time.Time
	window  time.Duration
	started bool
	traffic map[nodestats.Target]nodestats.Traffic
}

// add adds the traffic in a namespace, or in all of them if that is empty.
func (b *backlog) add(sample nodestats.Sample, namespace string) {
	b.updated = time.Now()
	b.window += sample.Window
	b.started = b.started || sample.Started
	for _, t := range sample.Traffic {
		hasNews := !t.IsIdle() || t.Reset
		if hasNews && (namespace == "" || t.Namespace == namespace) {
			b.traffic[t.Target] = t.Plus(b.traffic[t.Target])
		}
	}
}

// mergeInto returns the latest sample with the traffic of the whole backlog, which already includes that sample's. Without a
// backlog, the traffic is unknown.
func (b *backlog) mergeInto(latest nodestats.Sample) nodestats.Sample {
	merged := nodestats.Sample{Node: latest.Node, Disk: latest.Disk, Pods: latest.Pods}
	if b == nil {
		return merged
	}
	merged.Window = b.window
	merged.Started = b.started
	merged.Traffic = slices.Collect(maps.Values(b.traffic))
	for _, t := range latest.Traffic {
		if _, hadClients := b.traffic[t.Target]; t.IsIdle() && !hadClients {
			merged.Traffic = append(merged.Traffic, t)
		}
	}
	return merged
}
