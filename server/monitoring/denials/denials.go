package denials

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/tokens"
)

const (
	// A pod gets an Event after minDenials over at least minSpan. Until then, it is forgotten after a quiet time of forgetAfter.
	minDenials  = 3
	minSpan     = 30 * time.Second
	forgetAfter = 10 * time.Minute
	// The delay between two Events of a pod is half as long as its denials have lasted, up to maxWriteDelay.
	maxWriteDelay = 5 * time.Minute
	checkInterval = 10 * time.Second
	writeTimeout  = 5 * time.Second
	maxPods       = 1000
	maxMessage    = 500
)

// Writer creates Events with a server's rights.
type Writer interface {
	Create(context.Context, schema.GroupVersionResource, client.Object) error
}

// Recorder counts the denials of one server.
type Recorder struct {
	writer Writer
	log    *slog.Logger
	wake   chan struct{}

	mu   sync.Mutex
	pods map[subject]*series
}

// subject is a pod and the reason of its Events.
type subject struct {
	pod    corev1.ObjectReference
	reason string
}

// series has the denials of one subject.
type series struct {
	began time.Time
	// The other fields describe the denials that are not in an Event yet.
	first, last time.Time
	count       int32
	message     string
}

// New returns a Recorder.
func New(writer Writer, log *slog.Logger) *Recorder {
	return &Recorder{writer: writer, log: log, wake: make(chan struct{}, 1), pods: map[subject]*series{}}
}

// Forbidden counts a denied request, if it was made with the token of a pod.
func (r *Recorder) Forbidden(request auth.Attributes) {
	if pod, ok := tokens.PodOf(request.User); ok {
		r.note(subject{pod, problem.EventForbidden}, describe(request))
	}
}

// UnknownResource counts a request for a resource that the API does not have, if it was made with the token of a pod.
func (r *Recorder) UnknownResource(user auth.User, resource schema.GroupVersionResource) {
	if pod, ok := tokens.PodOf(user); ok {
		r.note(subject{pod, problem.EventUnknownResource}, fmt.Sprintf("the API has no resource %s in %s", resource.Resource, resource.GroupVersion()))
	}
}

// InvalidToken counts a request with a pod's token that is no longer valid, or that is meant for another audience.
func (r *Recorder) InvalidToken(pod corev1.ObjectReference, cause error) {
	r.note(subject{pod, problem.EventUnauthorized}, cause.Error())
}

func (r *Recorder) note(about subject, message string) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.pods[about]
	if s == nil && len(r.pods) >= maxPods {
		return
	}
	if s == nil {
		s = &series{began: now}
		r.pods[about] = s
	}
	if s.count == 0 {
		s.first = now
	}
	s.last = now
	s.count = min(s.count+1, 1<<20)
	s.message = plaintext.ShortLine(message, maxMessage)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func describe(request auth.Attributes) string {
	target := request.Path
	if request.ResourceRequest {
		target = schema.GroupResource{Group: request.Group, Resource: request.Resource}.String()
		if request.Subresource != "" {
			target += "/" + request.Subresource
		}
		if request.Namespace == "" {
			target += " at the cluster scope"
		} else {
			target += " in the namespace " + request.Namespace
		}
	}
	return fmt.Sprintf("%s is not allowed to %s %s", request.User.Name, request.Verb, target)
}

// Run writes the Events until ctx is canceled. An Event that cannot be written is dropped.
func (r *Recorder) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		if !sleep.UntilBeat(ctx, checkInterval) {
			return
		}
		for _, event := range r.takeDue(time.Now()) {
			writing, cancel := context.WithTimeout(ctx, writeTimeout)
			err := r.writer.Create(writing, corev1.SchemeGroupVersion.WithResource("events"), event)
			cancel()
			if err != nil {
				r.log.Debug("cannot record that the API rejects the requests of a pod", "error", err)
			}
		}
	}
}

func (r *Recorder) takeDue(now time.Time) (events []*corev1.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for about, s := range r.pods {
		pod := about.pod
		if now.Sub(s.last) > forgetAfter {
			delete(r.pods, about)
			continue
		}
		delay := min(max(minSpan, s.first.Sub(s.began)/2), maxWriteDelay)
		if s.count < minDenials || s.last.Sub(s.first) < delay {
			continue
		}
		events = append(events, &corev1.Event{
			ObjectMeta:     metav1.ObjectMeta{Namespace: pod.Namespace, GenerateName: plaintext.Truncate(pod.Name, 200) + "-denied-"},
			InvolvedObject: pod,
			Type:           corev1.EventTypeWarning,
			Reason:         about.reason,
			Message:        s.message,
			Source:         corev1.EventSource{Component: "holt-apiserver"},
			Count:          s.count,
			FirstTimestamp: metav1.NewTime(s.first),
			LastTimestamp:  metav1.NewTime(s.last),
		})
		s.count = 0
	}
	return events
}
