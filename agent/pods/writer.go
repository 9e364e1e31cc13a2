package pods

import (
	"context"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

// statusTimeout bounds one write of a status.
const statusTimeout = 15 * time.Second

// firstWait is how long a pod's first status is held back for a later one. A pod that starts within this time needs only one
// write, so its clients see it run sooner.
const firstWait = 200 * time.Millisecond

// statusWriter keeps the API's copy of one pod's status equal to the node's view. Writes happen on its own
// goroutine, so that an unreachable API does not keep containers from being restarted.
type statusWriter struct {
	cluster Cluster
	log     *slog.Logger
	retry   backoff.Policy
	settled func() // called after a write that leaves nothing to do
	kick    chan struct{}
	first   time.Time // when the first status was ready to be written; belongs to run

	mu               sync.Mutex
	seen             *corev1.Pod       // the cache's copy; guarded by mu
	want             *corev1.PodStatus // nil until the first set; guarded by mu
	written          *corev1.Pod       // the API's answer to the last write; guarded by mu
	writtenAtVersion string            // the resourceVersion of seen at that write; guarded by mu
	gone             bool              // the API no longer has the pod; guarded by mu
}

// set passes the writer the pod as the cache has it, and the wanted status.
func (s *statusWriter) set(seen *corev1.Pod, want corev1.PodStatus) {
	s.mu.Lock()
	_, wasPending := s.next()
	s.seen = seen
	s.want = &want
	_, pending := s.next()
	s.mu.Unlock()
	switch {
	case pending:
		select {
		case s.kick <- struct{}{}:
		default:
		}
	case wasPending:
		s.settled() // the cache now has the wanted status, and the worker may be waiting for that
	}
}

// done reports whether the API has the last status that was set, or has no such pod.
func (s *statusWriter) done() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, pending := s.next()
	return !pending
}

// next returns the pod with its new status, or false if no write is needed. The caller holds s.mu.
func (s *statusWriter) next() (*corev1.Pod, bool) {
	if s.want == nil || s.gone {
		return nil, false
	}
	base := s.seen
	if s.written != nil && s.seen.ResourceVersion == s.writtenAtVersion {
		base = s.written // the cache has not caught up with our own write
	}
	merged := status.Merge(base.Status, *s.want, time.Now())
	if apiequality.Semantic.DeepEqual(base.Status, merged) {
		return nil, false
	}
	out := base.DeepCopy()
	out.Status = merged
	return out, true
}

// run writes until ctx ends. It retries every failed write with a backoff, and leaves the logging to write.
func (s *statusWriter) run(ctx context.Context) {
	var retryDelay time.Duration
	for ctx.Err() == nil {
		s.mu.Lock()
		pod, pending := s.next()
		seen := s.seen
		s.mu.Unlock()
		if !pending {
			select {
			case <-s.kick:
			case <-ctx.Done():
			}
			continue
		}
		if wait := s.hold(seen, pod); wait > 0 {
			sleep.OrWake(ctx, wait, s.kick)
			continue
		}
		if err := s.write(ctx, seen, pod); err != nil {
			retryDelay = s.retry.Next(retryDelay)
			if apierrors.IsConflict(err) { // the pod's next version resolves it
				sleep.OrWake(ctx, retryDelay, s.kick)
			} else {
				sleep.For(ctx, retryDelay)
			}
			continue
		}
		retryDelay = 0
		if s.done() {
			s.settled()
		}
	}
}

// hold returns how much longer the pod's first status is held back. See firstWait.
func (s *statusWriter) hold(seen, pod *corev1.Pod) time.Duration {
	if pod.Status.Phase != corev1.PodPending || seen.Status.StartTime != nil {
		return 0
	}
	if s.first.IsZero() {
		s.first = time.Now()
	}
	return firstWait - time.Since(s.first)
}

// write sends the status once. If it returns an error, run retries. A pod that no longer exists is not an error.
func (s *statusWriter) write(ctx context.Context, seen, pod *corev1.Pod) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	err := s.cluster.UpdateStatus(ctx, pod)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.written = pod
		s.writtenAtVersion = seen.ResourceVersion
	case apierrors.IsNotFound(err):
		s.gone = true
		return nil
	case apierrors.IsConflict(err):
		s.written = nil // another client wrote; the cache will deliver that version
	default:
		s.log.Warn("failed to write the pod's status; will retry", "error", err)
	}
	return err
}
