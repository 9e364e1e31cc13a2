package recorder

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record/util"
	"k8s.io/utils/lru"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

const (
	maxQueued = 1024
	// maxTopics bounds the remembered topics, and maxMessages the Events of one topic.
	maxTopics   = 1024
	maxMessages = 16

	// quiet is the time without a repetition after which a message no longer counts towards maxMessages.
	quiet        = 10 * time.Minute
	writeTimeout = 10 * time.Second
	// A write that has failed with a temporary error is repeated after retryDelay, until the event is retryFor old.
	retryDelay = 5 * time.Second
	retryFor   = time.Hour

	combined = "(combined from similar events): "
)

// repeatBackoff spaces the writes of an event that keeps occurring.
var repeatBackoff = backoff.Policy{First: time.Second, Max: 5 * time.Minute}

// API sends requests to the cluster.
type API interface {
	Do(ctx context.Context, r client.Request, out any) error
}

// topic is what similar events have in common.
type topic struct {
	object       types.UID
	kind, reason string
}

// series is one Event. Recorder.mu guards it.
type series struct {
	event   corev1.Event
	pending bool          // a write is queued, or waits for its delay
	delay   time.Duration // before the next write
}

// Recorder counts and writes the events of one node.
type Recorder struct {
	api   API
	node  string
	log   *slog.Logger
	queue chan *series

	mu     sync.Mutex
	topics *lru.Cache // of map[string]*series, by message; guarded by mu
	serial int64      // makes names unique; guarded by mu
}

// New returns a Recorder, which writes while Run runs.
func New(api API, node string, log *slog.Logger) *Recorder {
	return &Recorder{api: api, node: node, log: log, queue: make(chan *series, maxQueued), topics: lru.New(maxTopics)}
}

// Record counts one occurrence of an event.
func (r *Recorder) Record(about corev1.ObjectReference, kind, reason, message string) {
	r.RecordProblem(about, kind, reason, message, "")
}

// RecordProblem is like Record, and also annotates the Event with the kind of problem that its latest occurrence reports.
func (r *Recorder) RecordProblem(about corev1.ObjectReference, kind, reason, message string, cause problem.Reason) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := metav1.Now()
	similar := r.similar(topic{about.UID, kind, reason})
	key := message
	if similar[key] == nil {
		maps.DeleteFunc(similar, func(_ string, s *series) bool { return now.Sub(s.event.LastTimestamp.Time) > quiet })
		if len(similar) >= maxMessages {
			key = combined
			message = combined + message
		}
	}
	s := similar[key]
	if s == nil {
		r.serial = max(r.serial+1, now.UnixNano())
		s = &series{event: corev1.Event{
			ObjectMeta: metav1.ObjectMeta{
				Name: util.GenerateEventName(about.Name, r.serial), Namespace: cmp.Or(about.Namespace, metav1.NamespaceDefault)},
			InvolvedObject: about, Type: kind, Reason: reason, FirstTimestamp: now,
			Source: corev1.EventSource{Component: "kubelet", Host: r.node}, ReportingController: "kubelet", ReportingInstance: r.node,
		}}
		similar[key] = s
	}
	if now.Sub(s.event.LastTimestamp.Time) > quiet {
		s.delay = 0
	}
	s.event.Message = message
	problem.Annotate(&s.event, cause)
	s.event.LastTimestamp = now
	s.event.Count++
	r.schedule(s)
}

// similar returns the series of a topic. The caller holds mu.
func (r *Recorder) similar(t topic) map[string]*series {
	if found, ok := r.topics.Get(t); ok {
		return found.(map[string]*series)
	}
	fresh := map[string]*series{}
	r.topics.Add(t, fresh)
	return fresh
}

// schedule queues a write of the series after its delay. The caller holds mu.
func (r *Recorder) schedule(s *series) {
	if s.pending {
		return
	}
	s.pending = true
	if s.delay == 0 {
		r.enqueue(s) // without a timer, new events keep their order
	} else {
		r.enqueueAfter(s, s.delay)
	}
	s.delay = repeatBackoff.Next(s.delay)
}

func (r *Recorder) enqueueAfter(s *series, delay time.Duration) {
	time.AfterFunc(delay, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.enqueue(s)
	})
}

// enqueue queues a write of the series, or drops it if the queue is full. The caller holds mu.
func (r *Recorder) enqueue(s *series) {
	select {
	case r.queue <- s:
	default:
		s.pending = false
		r.log.Warn("dropped an Event because the queue is full", "about", s.event.InvolvedObject.Name, "reason", s.event.Reason)
	}
}

// Run writes events until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	for {
		select {
		case s := <-r.queue:
			r.mu.Lock()
			e := s.event
			e.Annotations = maps.Clone(e.Annotations)
			s.pending = false
			r.mu.Unlock()

			err := r.write(ctx, &e)
			// AlreadyExists means that an earlier attempt succeeded, but its response was lost.
			if err == nil || ctx.Err() != nil || apierrors.IsAlreadyExists(err) {
				continue
			}
			if !r.retry(s, err) {
				r.log.Warn("failed to write an Event", "reason", e.Reason, "about", e.InvolvedObject.Name, "error", err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// retry schedules another write if the servers were unreachable or busy, and reports whether a write is pending.
func (r *Recorder) retry(s *series, err error) bool {
	var answer apierrors.APIStatus
	if errors.As(err, &answer) && answer.Status().Code < http.StatusInternalServerError && !apierrors.IsTooManyRequests(err) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !s.pending && time.Since(s.event.LastTimestamp.Time) < retryFor {
		s.pending = true
		r.enqueueAfter(s, retryDelay)
	}
	return s.pending
}

// write updates the stored Event. It creates the Event if it is new, has expired, or could not be written before.
func (r *Recorder) write(ctx context.Context, e *corev1.Event) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	events := corev1.SchemeGroupVersion.WithResource("events")
	if e.Count > 1 {
		err := r.api.Do(ctx, client.Request{
			Method: http.MethodPatch, Path: client.Path(events, e.Namespace, e.Name, ""), ContentType: string(types.MergePatchType),
			Body: repetitionPatch(e),
		}, nil)
		if !apierrors.IsNotFound(err) {
			return err
		}
	}
	return r.api.Do(ctx, client.Request{Method: http.MethodPost, Path: client.Path(events, e.Namespace, "", ""), Body: e}, nil)
}

// repetitionPatch returns the merge patch for an Event that has occurred again.
func repetitionPatch(e *corev1.Event) map[string]any {
	patch := map[string]any{"count": e.Count, "lastTimestamp": e.LastTimestamp, "message": e.Message}
	if e.Annotations == nil { // no occurrence has had a problem reason
		return patch
	}
	var value any // null removes the reason of an earlier occurrence
	if cause := problem.OfEvent(e); cause != "" {
		value = cause
	}
	patch["metadata"] = map[string]any{"annotations": map[string]any{problem.Annotation: value}}
	return patch
}
