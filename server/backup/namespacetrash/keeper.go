package namespacetrash

import (
	"context"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/kinds"
)

const (
	namespaces = "namespaces"
	// tidyInterval is how often the leader looks for expired entries.
	tidyInterval = 30 * time.Second
	// A namespace that cannot be saved is tried again after retryDelay, until saveTimeout has passed. It must not be tried
	// forever, because its view holds on to an old state's memory.
	retryDelay  = 2 * time.Second
	saveTimeout = 10 * time.Minute
)

// Trash is the trash of namespaces.
type Trash struct {
	Store *fsm.Store
	Kinds *kinds.Registry
	// Propose writes to the Raft log, and Linearize waits until Store has every committed write.
	Propose   func(context.Context, []fsm.Op) ([]fsm.Result, error)
	Linearize func(context.Context) error
	Authz     auth.Rules
	// DeletionDelay is how long a terminating namespace keeps its content.
	DeletionDelay time.Duration
	Log           *slog.Logger
}

// deletion is a terminating namespace, with the first view in which this leader saw it terminate.
type deletion struct {
	namespace *corev1.Namespace
	view      fsm.View
	seen      time.Time
}

// term is the state of one leader.
type term struct {
	*Trash
	// noted has the terminating namespaces that were queued. Only the goroutine that watches uses it.
	noted  map[types.UID]bool
	wakeUp chan struct{}

	mu    sync.Mutex
	queue []deletion // guarded by mu
}

// Lead notes the namespaces that are terminating, and returns the function that keeps the trash until its context is canceled.
// Call Lead before the namespace controller starts, which would otherwise delete what the last leader has not saved yet.
func (t *Trash) Lead() func(context.Context) {
	l := &term{Trash: t, wakeUp: make(chan struct{}, 1)}
	revision := l.noteAll()
	return func(ctx context.Context) {
		var wg sync.WaitGroup
		wg.Go(func() { l.watch(ctx, revision) })
		l.write(ctx)
		wg.Wait()
	}
}

// noteAll queues the terminating namespaces that are new, and returns the revision at which it has looked.
func (l *term) noteAll() uint64 {
	v := l.Store.View()
	before := l.noted
	l.noted = map[types.UID]bool{}
	for o := range v.List(namespaces, "") {
		uid := o.Value.GetUID()
		if before[uid] {
			l.noted[uid] = true
		}
		l.note(v, o.Value.(*corev1.Namespace))
	}
	return v.Revision()
}

func (l *term) note(v fsm.View, namespace *corev1.Namespace) {
	if namespace.DeletionTimestamp == nil {
		delete(l.noted, namespace.UID)
		return
	}
	if l.noted[namespace.UID] {
		return
	}
	l.noted[namespace.UID] = true
	l.enqueue(deletion{namespace: namespace, view: v, seen: time.Now()})
	select {
	case l.wakeUp <- struct{}{}:
	default:
	}
}

func (l *term) enqueue(d deletion) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, d)
}

func (l *term) takeQueue() []deletion {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := l.queue
	l.queue = nil
	return queue
}

// watch never waits for a write, because kubectl delete -f goes on to delete the namespace's objects right away.
func (l *term) watch(ctx context.Context, revision uint64) {
	for ctx.Err() == nil {
		// An error means that events were missed, as after a restore of the state, or that the term is over.
		changes, err := l.Store.Watch(namespaces, "", revision)
		for err == nil {
			var events []fsm.Event
			events, err = changes.Next(ctx)
			l.noteEvents(events)
		}
		revision = l.noteAll()
	}
}

func (l *term) noteEvents(events []fsm.Event) {
	v := l.Store.View()
	for _, e := range events {
		uid := e.Object.Value.GetUID()
		current, exists := v.Get(e.Object.Key)
		if exists && current.Value.GetUID() == uid {
			l.note(v, current.Value.(*corev1.Namespace))
		} else {
			delete(l.noted, uid)
		}
	}
}

// write saves the queued namespaces, and removes what has expired. One goroutine does both, because the parts of a namespace
// that is being saved look like leftovers.
func (l *term) write(ctx context.Context) {
	var tidied time.Time
	for ctx.Err() == nil {
		delay := tidyInterval
		for _, d := range l.takeQueue() {
			err := l.save(ctx, d)
			switch {
			case err == nil || ctx.Err() != nil:
			case time.Since(d.seen) < saveTimeout:
				l.enqueue(d)
				delay = retryDelay
			default:
				l.Log.Error("cannot save a deleted namespace in the trash", "namespace", d.namespace.Name, "error", err)
			}
		}
		if time.Since(tidied) >= tidyInterval {
			tidied = time.Now()
			if err := l.tidy(ctx, tidied); err != nil && ctx.Err() == nil {
				l.Log.Warn("cannot remove expired namespaces from the trash; will retry", "error", err)
			}
		}
		select {
		case <-l.wakeUp:
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
}
