package volumes

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// The limits on the scheduled backups that run at once.
const (
	maxBackups        = 4
	maxBackupsPerNode = 2
	// longBackup is the time after which a backup counts only against its own namespace. A tenant's backup command may run for
	// hours, and must not keep the claims of others from being backed up.
	longBackup = 15 * time.Minute
)

// rotation lets namespaces take turns. The zero value is ready to use.
type rotation struct {
	count  int64
	served map[string]int64
}

// compare puts the namespace first that has less work running, and then the one that was served longer ago.
func (r *rotation) compare(a, b string, running map[string]int) int {
	return cmp.Or(cmp.Compare(running[a], running[b]), cmp.Compare(r.served[a], r.served[b]))
}

func (r *rotation) serve(namespace string) {
	if r.served == nil {
		r.served = map[string]int64{}
	}
	r.count++
	r.served[namespace] = r.count
}

// slots limits the scheduled backups, and shares them out among the namespaces. The zero value is ready to use.
type slots struct {
	mu               sync.Mutex // guards the rest
	running, waiting []*slot
	rotation         rotation
}

type slot struct {
	node, namespace string
	began           time.Time
	granted         chan struct{}
}

// take waits for a slot.
func (s *slots) take(ctx context.Context, node, namespace string) (release func(), err error) {
	own := &slot{node: node, namespace: namespace, granted: make(chan struct{})}
	release = func() {
		s.mu.Lock()
		isOwn := func(other *slot) bool { return other == own }
		s.running = slices.DeleteFunc(s.running, isOwn)
		s.waiting = slices.DeleteFunc(s.waiting, isOwn)
		s.mu.Unlock()
		s.grant()
	}
	s.mu.Lock()
	s.waiting = append(s.waiting, own)
	s.mu.Unlock()
	s.grant()
	select {
	case <-own.granted:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, context.Cause(ctx)
	}
}

// grant fills the free slots. It must also be called now and then, because a slot becomes free when its backup turns out to be long.
func (s *slots) grant() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running)+len(s.waiting) == 0 {
		s.rotation = rotation{}
	}
	for len(s.waiting) > 0 {
		now := time.Now()
		perNamespace := map[string]int{}
		for _, running := range s.running {
			perNamespace[running.namespace]++
		}
		var next *slot
		for _, candidate := range s.waiting {
			isAhead := next == nil || s.rotation.compare(candidate.namespace, next.namespace, perNamespace) < 0
			if isAhead && s.hasRoomFor(candidate, now) {
				next = candidate
			}
		}
		if next == nil {
			return
		}
		next.began = now
		s.waiting = slices.DeleteFunc(s.waiting, func(other *slot) bool { return other == next })
		s.running = append(s.running, next)
		s.rotation.serve(next.namespace)
		close(next.granted)
	}
}

// hasRoomFor must be called with mu held.
func (s *slots) hasRoomFor(next *slot, now time.Time) bool {
	var total, onNode int
	for _, running := range s.running {
		if running.namespace != next.namespace && now.Sub(running.began) > longBackup {
			continue
		}
		total++
		if running.node == next.node {
			onNode++
		}
	}
	return total < maxBackups && onNode < maxBackupsPerNode
}
