package changes

import (
	"context"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/kinds"
)

const (
	// minBatchInterval is the shortest time between two batches, and maxBatchInterval the longest.
	minBatchInterval = 100 * time.Millisecond
	maxBatchInterval = 2 * time.Second
	// maxDelay is how long after a change the recorder may still timestamp it with the current time.
	maxDelay = 10 * time.Second
	// setupTime is how long a new node may be unready, and the servers may complete a node or a fixture, without a record.
	setupTime = time.Minute
)

const (
	events     = "events"
	namespaces = "namespaces"
	nodes      = "nodes"
	pods       = "pods"
)

// unrecorded lists the resources that the history skips, because controllers use them for bookkeeping.
var unrecorded = []string{"leases.coordination.k8s.io", "endpoints", "endpointslices.discovery.k8s.io", "controllerrevisions.apps",
	"csistoragecapacities.storage.k8s.io", "csinodes.storage.k8s.io", "volumeattachments.storage.k8s.io", "resourceslices.resource.k8s.io",
	"podcertificaterequests.certificates.k8s.io", kinds.IPAddresses, copies.Store}

// recorder turns the store's events into records. It belongs to one goroutine.
type recorder struct {
	Config
	journal   *journal
	resources []string
	feed      *fsm.Feed
	budget    budget
	// departed has the apps of the pods that were deleted last, because a pod's last Events may arrive after its deletion.
	departed recent
	// evicting has the namespaces of the pods that their nodes have begun to evict. A pod's status shows an eviction only when
	// all its containers have exited, but the Event comes before that.
	evicting recent
	// servers has the time from which each server's silence counts.
	servers map[string]time.Time
	// revision and seen are the recorder's copies of progress.Revision and progress.Seen.
	revision uint64
	seen     time.Time
	// The health of all apps is checked at checkDue, unless that is zero, but not before checkAllowed.
	checkDue, checkAllowed time.Time
}

func newRecorder(c Config, j *journal) *recorder {
	r := &recorder{Config: c, journal: j, resources: []string{namespaces, kinds.CustomObjects}, checkDue: time.Now()}
	for _, k := range c.Kinds.All() {
		if name := k.StoredAs(); name != namespaces && !slices.Contains(unrecorded, name) {
			r.resources = append(r.resources, name)
		}
	}
	return r
}

func (r *recorder) run(ctx context.Context) {
	if !r.catchUp(ctx) {
		return
	}
	r.revision = r.Store.View().Revision()
	r.seen = time.Now()
	select {
	case <-r.journal.loaded:
	case <-ctx.Done():
		return
	}
	if p := r.journal.position(); p.Revision == 0 {
		r.journal.locked(func() { r.journal.progress.Begins = r.seen })
	} else {
		r.revision = min(p.Revision, r.revision)
		r.seen = later(p.Seen, p.Begins)
	}
	r.feed = r.Store.Follow(r.resources, r.revision)
	defer r.feed.Close()
	r.step()
	for r.await(ctx) {
		r.step()
	}
	if r.isCurrent() {
		r.step()
	}
}

// await returns when the next batch is due, and the store is current. It returns false once ctx is canceled.
func (r *recorder) await(ctx context.Context) bool {
	sleep.For(ctx, minBatchInterval)
	timeout := maxBatchInterval
	if !r.checkDue.IsZero() {
		timeout = min(timeout, time.Until(later(r.checkDue, r.checkAllowed)))
	}
	idle, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = r.Store.WaitRevision(idle, r.revision+1) // an empty batch notes that the server is still in touch
	return ctx.Err() == nil && (r.isCurrent() || r.catchUp(ctx))
}

func (r *recorder) isCurrent() bool {
	leader, _, _ := r.Cluster.Leader()
	return leader != "" && !r.isLate()
}

// isLate uses the wall clock, because the monotonic clock stops while a machine is suspended.
func (r *recorder) isLate() bool { return time.Since(r.seen.Round(0)) > maxDelay }

func (r *recorder) catchUp(ctx context.Context) bool {
	for r.Cluster.Linearize(ctx) != nil {
		if !sleep.For(ctx, time.Second) {
			return false
		}
	}
	return true
}

// step records the changes since the last step.
func (r *recorder) step() {
	taken := r.feed.Take()
	b := &batch{recorder: r, view: taken.View, now: time.Now(), late: r.isLate(), skipped: map[stream]string{}}
	b.record(taken)
	for s, reason := range b.skipped {
		r.journal.addGap(gap{s, r.seen, b.now, reason})
	}
	r.revision = b.view.Revision()
	r.seen = b.now
	r.journal.locked(func() {
		r.journal.progress.Revision = r.revision
		r.journal.progress.Seen = r.seen
	})
}
